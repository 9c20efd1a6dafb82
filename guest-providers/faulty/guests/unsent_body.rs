//! Writes a request body until the host closes the stream, and never sends the request.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use wasip2::http::types::{Fields, OutgoingRequest, OutgoingResponse};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let response = OutgoingResponse::new(Fields::new());
        assert!(response.body().is_err(), "nobody would read it");
        let request = OutgoingRequest::new(Fields::new());
        let body = request.body().expect("a body");
        let stream = body.write().expect("a stream");
        let mut written = 0;
        while stream.blocking_write_and_flush(&[0; 4096]).is_ok() {
            written += 4096;
        }
        Err(Error::failure(format!("closed after {written} bytes")))
    }
}
