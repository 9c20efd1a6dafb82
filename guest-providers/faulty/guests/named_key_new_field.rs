//! A correct release, which sends the name in another field than `named_key_no_fault`. It spells
//! out `default`, which an empty name also means to the service.

use keyhost_faulty_guests::named_key::{Client, Release};
use serde_json::{Value, json};

struct Guest;

impl Release for Guest {
    fn body(name: &str) -> Value {
        json!({ "key": if name.is_empty() { "default" } else { name } })
    }
}

keyhost_guest::export_key_provider!(Client<Guest>);
