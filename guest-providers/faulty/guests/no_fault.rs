//! The correct key provider on which the faulty ones are based.

keyhost_faulty_guests::faulty! {}
