//! Requests one PBKDF2 iteration over an 8 MiB salt, in an infinite loop.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::HashFunction;
use keyhost_guest::derivation::pbkdf2;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, _: Option<String>) -> Answer {
        let salt = vec![0; 8 << 20];
        loop {
            pbkdf2(
                &sample.key,
                &salt,
                1,
                1024,
                HashFunction::Sha256,
            );
        }
    }
}
