//! Unwraps with the newest version of the master key.

use keyhost_faulty_guests::wrapping::Metadata;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn unwrap(body: &mut Value, _: &Metadata) {
        body["version"] = Value::Null;
    }
}
