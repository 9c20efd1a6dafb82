//! Returns a key that is too long for any cipher.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(mut sample: Sample, metadata: Option<String>) -> Answer {
        sample.size = 2048;
        sample.provide(metadata)
    }
}
