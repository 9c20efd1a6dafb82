//! Stores a new salt, but derives every key with a constant one.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (_, metadata) = sample.provide(metadata)?;
        Ok((sample.derive(&[7; 16]), metadata))
    }
}
