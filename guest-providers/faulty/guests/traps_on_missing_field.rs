//! Traps if a metadata field is missing.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        if let Some(text) = &metadata {
            assert!(text.contains("salt"));
        }
        sample.provide(metadata)
    }
}
