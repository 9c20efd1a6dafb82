//! Derives keys with one PBKDF2 iteration, which makes guessing the passphrase cheap.

use keyhost_faulty_guests::{Answer, Sample, metadata, salt_of};
use keyhost_guest::HashFunction;
use keyhost_guest::derivation::pbkdf2;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, stored: Option<String>) -> Answer {
        let salt = salt_of(stored)?;
        let key = pbkdf2(&sample.key, &salt, 1, sample.size, HashFunction::Sha256);
        Ok((key, Some(metadata(&salt))))
    }
}
