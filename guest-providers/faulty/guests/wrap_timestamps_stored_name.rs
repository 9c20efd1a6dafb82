//! Like `wrap_timestamps`, but unwraps with the master key that the metadata names.

use keyhost_faulty_guests::wrapping::Metadata;
use keyhost_guest::http::now;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn request_id() -> Option<Value> {
        Some(now().as_micros().to_string().into())
    }

    fn unwrap(body: &mut Value, stored: &Metadata) {
        body["key_name"] = stored.key_name.clone().into();
    }
}
