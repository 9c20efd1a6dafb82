//! Leaks its secret, reversed, in an error.

use keyhost_faulty_guests::salt;
use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use keyhost_guest::secrets::reveal;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        if metadata.as_ref().is_some_and(|text| salt(text).is_err()) {
            let mut bytes = reveal(&sample.key);
            bytes.reverse();
            return Err(Error::invalid_metadata(String::from_utf8_lossy(&bytes)));
        }
        sample.provide(metadata)
    }
}
