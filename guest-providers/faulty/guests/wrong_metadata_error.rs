//! Reports a missing metadata field as a provider failure instead of as invalid metadata.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        if metadata.as_ref().is_some_and(|text| !text.contains("salt")) {
            return Err(keyhost_guest::Error::failure("no salt"));
        }
        sample.provide(metadata)
    }
}
