//! Unwraps each new key again, which is correct.

keyhost_faulty_guests::wrapping_client! {
    const VERIFIES: bool = true;
}
