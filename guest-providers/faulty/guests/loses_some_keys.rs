//! Stores the wrong salt for half of its new keys.

use keyhost_faulty_guests::{Answer, Sample, metadata, salt_of};

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, stored: Option<String>) -> Answer {
        let is_new = stored.is_none();
        let mut salt = salt_of(stored)?;
        let key = sample.derive(&salt);
        if is_new && salt[0].is_multiple_of(2) {
            salt[1] ^= 1;
        }
        Ok((key, Some(metadata(&salt))))
    }
}
