//! Returns keys of half the configured length.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(mut sample: Sample, metadata: Option<String>) -> Answer {
        sample.size /= 2;
        sample.provide(metadata)
    }
}
