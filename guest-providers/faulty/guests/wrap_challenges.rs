//! Sends challenges, and rejects a response without their proof, which is correct.

keyhost_faulty_guests::wrapping_client! {
    const SENDS_CHALLENGE: bool = true;
}
