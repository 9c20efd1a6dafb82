//! Wraps with the block's context, but unwraps with the default one.

use keyhost_faulty_guests::wrapping::Metadata;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn unwrap(body: &mut Value, _: &Metadata) {
        body["context"] = "none".into();
    }
}
