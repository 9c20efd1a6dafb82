//! Unwraps with a key of the namespace that the metadata names, which is optional in the block.

keyhost_faulty_guests::wrapping_client! {
    const STORED_ATTRIBUTE: Option<&str> = Some("namespace");
    const REQUIRES_ATTRIBUTE: bool = false;
}
