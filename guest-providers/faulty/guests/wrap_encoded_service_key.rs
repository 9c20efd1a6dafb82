//! Has the service make the data key, sends that in an unknown encoding, and sends short challenges,
//! which is correct.

keyhost_faulty_guests::wrapping_client! {
    const CHALLENGE_LENGTH: u32 = 4;
    const INVERTS_KEY: bool = true;
    const SENDS_CHALLENGE: bool = true;
    const SERVICE_MAKES_KEY: bool = true;
}
