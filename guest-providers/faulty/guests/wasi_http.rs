//! Sends an HTTP request through WASI.

use keyhost_faulty_guests::{Answer, Sample};
use keyhost_guest::Error;
use wasip2::http::outgoing_handler::handle;
use wasip2::http::types::{Fields, OutgoingRequest};

keyhost_faulty_guests::faulty! {
    fn provide(_: Sample, _: Option<String>) -> Answer {
        let request = OutgoingRequest::new(Fields::new());
        let _ = request.set_authority(Some("127.0.0.1:47633"));
        Err(Error::failure(format!(
            "request: {}",
            handle(request, None).is_ok()
        )))
    }
}
