//! Repeats a request after status 429, and then gives up, which is correct.

keyhost_faulty_guests::wrapping_client! {
    const RETRIES: u32 = 2;
}
