//! When it derives a new key, allocates 40 MiB that it does not need.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let size = if metadata.is_none() { 40 << 20 } else { 0 };
        let buffer = std::hint::black_box(vec![1_u8; size]);
        let result = sample.provide(metadata);
        drop(buffer);
        result
    }
}
