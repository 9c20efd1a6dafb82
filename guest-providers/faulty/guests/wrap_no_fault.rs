//! The correct provider on which the other `wrap_` guests are based.

keyhost_faulty_guests::wrapping_client! {}
