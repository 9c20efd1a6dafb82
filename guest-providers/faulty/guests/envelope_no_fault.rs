//! The correct provider on which the other `envelope_` guests are based.

keyhost_faulty_guests::envelope! {}
