//! Accumulates requests with long paths, and never sends them.

use keyhost_faulty_guests::{Answer, Sample};
use wasip2::http::types::{Fields, OutgoingRequest};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let path = "/".repeat(60_000);
        loop {
            let request = OutgoingRequest::new(Fields::new());
            request.set_path_with_query(Some(&path)).expect("a path");
            core::mem::forget(request);
        }
    }
}
