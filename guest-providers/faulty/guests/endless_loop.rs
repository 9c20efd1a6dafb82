//! Runs an infinite loop.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let mut state = 1_u64;
        while std::hint::black_box(state) != 0 {
            state = state.wrapping_mul(3);
        }
        Err(keyhost_guest::Error::failure(state))
    }
}
