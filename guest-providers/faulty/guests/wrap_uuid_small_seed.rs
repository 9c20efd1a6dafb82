//! Identifies each request with a UUID, and seeds its data key with only 4 random bytes.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::handles::random_bytes;
use keyhost_guest::http::nonce;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    fn request_id() -> Option<Value> {
        let bytes = nonce(16);
        let groups = [0..4, 4..6, 6..8, 8..10, 10..16].map(|group| {
            let digits = bytes[group].iter().map(|byte| format!("{byte:02x}"));
            digits.collect::<String>()
        });
        Some(groups.join("-").into())
    }

    fn new_key() -> Vec<u8> {
        fast_hash(&random_bytes(32)[..4])
    }
}
