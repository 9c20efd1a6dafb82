//! Returns a 750 kB output that consists of 250,000 empty arrays.

use keyhost_faulty_guests::ephemeral::begin;
use keyhost_guest::Key;
use keyhost_guest::ephemeral_resource::Opened;
use serde_json::{Value, json};

keyhost_faulty_guests::faulty_ephemeral! {
    fn open(key: &Key, now: u64) -> Result<Opened, String> {
        let parts: Value = (0..250_000).map(|_| json!([])).collect();
        Opened::new(&json!({ "id": parts }), [("token", Self::token(key))], begin(now)?)
    }
}
