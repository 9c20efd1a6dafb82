//! Returns the passphrase itself as the key, without deriving one.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let (_, metadata) = sample.provide(metadata)?;
        Ok((sample.key, metadata))
    }
}
