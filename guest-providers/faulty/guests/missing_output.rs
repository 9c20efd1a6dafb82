//! Omits an output that it declares.

use keyhost_faulty_guests::ephemeral::begin;
use keyhost_guest::Key;
use keyhost_guest::ephemeral_resource::Opened;
use serde_json::json;

keyhost_faulty_guests::faulty_ephemeral! {
    fn open(key: &Key, now: u64) -> Result<Opened, String> {
        Opened::new(&json!({}), [("token", Self::token(key))], begin(now)?)
    }
}
