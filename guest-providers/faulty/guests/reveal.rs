//! Reveals its secret, and leaks it in the log and in an error.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use keyhost_guest::log::{Level, write};
use keyhost_guest::secrets::reveal;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, _: Option<String>) -> Answer {
        let bytes = reveal(&sample.key);
        let text = String::from_utf8_lossy(&bytes).into_owned();
        write(Level::Warn, &text);
        Err(Error::failure(format!("the key is {text}")))
    }
}
