//! Refuses metadata in an older format.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        if metadata.as_ref().is_some_and(|text| text.contains("old")) {
            return Err(keyhost_guest::Error::invalid_metadata("too old"));
        }
        sample.provide(metadata)
    }
}
