//! Sends nonces, and unwraps each new key again, which is correct.

keyhost_faulty_guests::wrapping_client! {
    const SENDS_NONCE: bool = true;
    const VERIFIES: bool = true;
}
