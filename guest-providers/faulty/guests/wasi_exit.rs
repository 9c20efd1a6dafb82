//! Exits through WASI.

use keyhost_faulty_guests::{Answer, Sample};
keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        wasip2::cli::exit::exit(Ok(()));
        Err(keyhost_guest::Error::failure("still here"))
    }
}
