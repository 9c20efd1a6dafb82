//! The correct ephemeral resource on which the faulty ones are based.

keyhost_faulty_guests::faulty_ephemeral! {}
