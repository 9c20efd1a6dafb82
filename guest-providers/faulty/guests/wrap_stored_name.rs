//! Unwraps with the master key that the metadata names.

use keyhost_faulty_guests::wrapping::Metadata;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn unwrap(body: &mut Value, stored: &Metadata) {
        body["key_name"] = stored.key_name.clone().into();
    }
}
