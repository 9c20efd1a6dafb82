//! Sleeps for an hour through WASI, then returns a key.

use keyhost_faulty_guests::{Answer, Sample};
use wasip2::clocks::monotonic_clock::subscribe_duration;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        subscribe_duration(3_600_000_000_000).block();
        sample.provide(metadata)
    }
}
