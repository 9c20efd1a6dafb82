//! Repeats a request after status 429, and then continues without a ciphertext.

use serde_json::{Value, json};

keyhost_faulty_guests::wrapping_client! {
    const RETRIES: u32 = 2;

    fn recover(verb: &str, status: u16) -> Option<Value> {
        let empty = json!({ "key_name": "", "version": 0, "ciphertext": "" });
        (verb == "wrap" && status == 429).then_some(empty)
    }
}
