//! Unwraps with a key of the tenant that the metadata names.

keyhost_faulty_guests::wrapping_client! {
    const STORED_ATTRIBUTE: Option<&str> = Some("tenant");
}
