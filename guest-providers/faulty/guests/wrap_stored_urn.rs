//! Stores the master key's name in a form that the suite does not know, and unwraps with it.

use keyhost_faulty_guests::wrapping::Metadata;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn store(metadata: &mut Metadata) {
        metadata.key_name.insert_str(0, "urn:key:");
    }

    fn unwrap(body: &mut Value, stored: &Metadata) {
        if let Some(name) = stored.key_name.strip_prefix("urn:key:") {
            body["key_name"] = name.into();
        }
    }
}
