//! Logs many lines, and then panics with its secret and a terminal escape.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::log::{Level, write};
use keyhost_guest::secrets::reveal;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, _: Option<String>) -> Answer {
        (0..100).for_each(|_| write(Level::Debug, "working"));
        panic!("\x1b[2J{}", String::from_utf8_lossy(&reveal(&sample.key)))
    }
}
