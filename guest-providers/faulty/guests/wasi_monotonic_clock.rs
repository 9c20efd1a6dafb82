//! Reports the monotonic clock around a relative and an absolute wait.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use wasip2::clocks::monotonic_clock::{now, subscribe_duration, subscribe_instant};

const SECOND: u64 = 1_000_000_000;

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let mut readings = vec![now(), now()];
        subscribe_duration(60 * SECOND).block();
        readings.push(now());
        subscribe_instant(100 * SECOND).block();
        readings.push(now());
        subscribe_duration(u64::MAX).block();
        readings.push(now());
        Err(Error::failure(format!("{readings:?}")))
    }
}
