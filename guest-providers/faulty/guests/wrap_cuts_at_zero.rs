//! Copies its data key as `strncpy` does, so that the service gets nothing after a zero byte.

use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn wrap(body: &mut Value) {
        let bytes = body["plaintext"].as_array_mut().expect("a list");
        let length = bytes.len();
        let end = bytes.iter().position(|byte| *byte == 0);
        bytes.truncate(end.unwrap_or(length));
        bytes.resize(length, 0.into());
    }
}
