//! Derives the wrong key for metadata in an older format, as if its derivation had changed.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        let old = metadata.as_ref().is_some_and(|text| text.contains("old"));
        let (key, metadata) = sample.provide(metadata)?;
        let key = if old { sample.derive(&[0; 16]) } else { key };
        Ok((key, metadata))
    }
}
