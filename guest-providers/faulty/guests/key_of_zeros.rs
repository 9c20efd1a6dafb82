//! Combines a key with itself, which gives a key of zeros.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::derivation::xor;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (key, metadata) = sample.provide(metadata)?;
        Ok((xor(&key, &key), metadata))
    }
}
