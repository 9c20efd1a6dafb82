//! Always sends the default context.

use keyhost_faulty_guests::wrapping::Metadata;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn wrap(body: &mut Value) {
        body["context"] = "none".into();
    }

    fn unwrap(body: &mut Value, _: &Metadata) {
        body["context"] = "none".into();
    }
}
