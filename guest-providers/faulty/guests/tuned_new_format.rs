//! A correct release that reads the old metadata, and writes a format that the old release rejects.

use base64::prelude::{BASE64_STANDARD, Engine};

keyhost_faulty_guests::tuned! {
    fn encode(salt: &[u8]) -> String {
        format!("v2:{}", BASE64_STANDARD.encode(salt))
    }

    fn stored(metadata: &mut Value, _: &Value) {
        if let Some(salt) = metadata["salt"].as_str() {
            metadata["salt"] = json!(salt.trim_start_matches("v2:"));
        }
    }
}
