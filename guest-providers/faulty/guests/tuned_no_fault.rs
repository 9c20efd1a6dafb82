//! The correct provider on which the other `tuned_` guests are based.

keyhost_faulty_guests::tuned! {}
