//! Encrypts with the passphrase itself.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (_, metadata) = sample.provide(metadata)?;
        Ok((sample.key, metadata))
    }
}
