//! Registers substrings of the `[redacted]` marker as secrets, so that redacting one produces
//! another match. Returns a huge error that repeats one of them.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use keyhost_guest::log::{Level, write};
use keyhost_guest::secrets::conceal_key;

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let parts: [&[u8]; 2] = [b"reda", b"cted"];
        let handles: Vec<_> = (0..80).map(|n| conceal_key(parts[n % 2])).collect();
        write(Level::Warn, "reda");
        let message = "reda".repeat(1 << 20);
        Err(Error::failure(message + &handles.len().to_string()))
    }
}
