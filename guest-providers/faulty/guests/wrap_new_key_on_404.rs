//! Makes a new key if the service does not find the stored one.

use keyhost_guest::handles::random_bytes;
use serde_json::{Value, json};

keyhost_faulty_guests::wrapping_client! {
    fn recover(verb: &str, status: u16) -> Option<Value> {
        (verb == "unwrap" && status == 404).then(|| json!({ "plaintext": random_bytes(32) }))
    }
}
