//! Copies its data key as `strncpy` does, so that the service gets nothing after a zero byte.

use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn wrap(body: &mut Value) {
        keyhost_faulty_guests::wrapping::cut_at_zero(body);
    }
}
