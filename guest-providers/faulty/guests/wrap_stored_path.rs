//! Stores the master key's path, and unwraps with the name in it.

use keyhost_faulty_guests::wrapping::Metadata;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn store(metadata: &mut Metadata) {
        metadata.key_name.insert_str(0, "keys/");
    }

    fn unwrap(body: &mut Value, stored: &Metadata) {
        if let Some(name) = stored.key_name.strip_prefix("keys/") {
            body["key_name"] = name.into();
        }
    }
}
