//! Writes to the log in an infinite loop.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::log::{Level, write};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let line = "x".repeat(1024);
        loop {
            write(Level::Info, &line);
        }
    }
}
