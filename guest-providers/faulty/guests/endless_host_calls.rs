//! Calls the host in an infinite loop.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::handles::random_bytes;

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        loop {
            random_bytes(1);
        }
    }
}
