//! Unwraps with the algorithm that the metadata names, which is correct.

keyhost_faulty_guests::wrapping_client! {
    const STORED_ATTRIBUTE: Option<&str> = Some("algorithm");
}
