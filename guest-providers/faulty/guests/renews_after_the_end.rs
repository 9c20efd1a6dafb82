//! Asks to be renewed after its lease has ended.

use keyhost_faulty_guests::ephemeral::begin;
use keyhost_guest::Key;
use keyhost_guest::ephemeral_resource::{Lease, Opened};

keyhost_faulty_guests::faulty_ephemeral! {
    fn open(key: &Key, now: u64) -> Result<Opened, String> {
        let lease = Lease { ends_at: Some(now + 4), ..begin(now)? };
        Opened::new(&serde_json::json!({ "id": "lease" }), [("token", Self::token(key))], lease)
    }
}
