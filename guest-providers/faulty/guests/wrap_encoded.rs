//! Sends nonces and challenges, and its data key in an unknown encoding, and unwraps that again,
//! which is correct.

keyhost_faulty_guests::wrapping_client! {
    const INVERTS_KEY: bool = true;
    const SENDS_CHALLENGE: bool = true;
    const SENDS_NONCE: bool = true;
    const VERIFIES: bool = true;
}
