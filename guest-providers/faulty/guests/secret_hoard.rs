//! Passes secrets to the host until it exceeds the limit on secret bytes.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::secrets::conceal_key;

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        loop {
            conceal_key(&[7; 1024]);
        }
    }
}
