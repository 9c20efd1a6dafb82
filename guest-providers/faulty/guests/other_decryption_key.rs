//! Returns different keys for encryption and decryption.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let is_new = metadata.is_none();
        let (key, metadata) = sample.provide(metadata)?;
        let key = if is_new { key } else { sample.derive(&[0; 16]) };
        Ok((key, metadata))
    }
}
