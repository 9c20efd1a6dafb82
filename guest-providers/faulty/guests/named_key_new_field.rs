//! A correct release, which sends the name in another field than `named_key_no_fault`.

use keyhost_faulty_guests::named_key::{Client, Release};
use serde_json::{Value, json};

struct Guest;

impl Release for Guest {
    fn body(name: &str) -> Value {
        json!({ "key": name })
    }
}

keyhost_guest::export_key_provider!(Client<Guest>);
