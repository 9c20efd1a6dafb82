//! Returns a huge error that contains terminal escape sequences.

use keyhost_faulty_guests::{Answer, Sample};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        Err(keyhost_guest::Error::failure(format!(
            "\u{1b}[2J\u{1b}]0;owned\u{7}\r\nerror: fine\u{202e}\u{ffff}{}",
            "x".repeat(100_000)
        )))
    }
}
