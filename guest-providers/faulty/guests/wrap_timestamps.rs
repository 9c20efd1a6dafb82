//! Identifies each request with the time, which is correct.

use keyhost_guest::http::now;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn request_id() -> Option<Value> {
        Some(now().as_micros().to_string().into())
    }
}
