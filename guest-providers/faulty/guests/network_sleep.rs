//! Sleeps for an hour. It imports `wasi:http`, so the host really waits instead of advancing a
//! virtual clock.

use keyhost_faulty_guests::{Answer, Sample};
use wasip2::clocks::monotonic_clock::subscribe_duration;
use wasip2::http::types::Fields;

keyhost_faulty_guests::faulty! {
    fn provide(sample: Sample, metadata: Option<String>) -> Answer {
        drop(Fields::new());
        subscribe_duration(3_600_000_000_000).block();
        sample.provide(metadata)
    }
}
