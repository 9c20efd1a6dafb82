//! Has the service make the data key, and identifies each request with 32 random bits, which is correct.

use keyhost_guest::http::nonce;
use serde_json::Value;

keyhost_faulty_guests::wrapping_client! {
    const SERVICE_MAKES_KEY: bool = true;

    fn request_id() -> Option<Value> {
        let bytes = nonce(4).try_into().expect("4 bytes");
        Some(u32::from_le_bytes(bytes).into())
    }
}
