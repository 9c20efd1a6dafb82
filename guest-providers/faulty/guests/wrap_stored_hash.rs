//! Unwraps with the `hash` that the metadata names. That is correct for a hash function, and wrong for a
//! key's fingerprint.

keyhost_faulty_guests::wrapping_client! {
    const STORED_ATTRIBUTE: Option<&str> = Some("hash");
}
