//! Runs a long computation before it derives a new key.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let mut state = 1_u64;
        let steps = if metadata.is_none() { 8_000_000 } else { 0 };
        for _ in 0..steps {
            state = std::hint::black_box(state.wrapping_mul(3));
        }
        sample.provide(metadata)
    }
}
