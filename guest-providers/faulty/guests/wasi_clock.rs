//! Reports the time of WASI's wall clock.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use wasip2::clocks::wall_clock::now;

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let first = now();
        Err(Error::failure(format!(
            "it is {}.{:09}",
            first.seconds, first.nanoseconds
        )))
    }
}
