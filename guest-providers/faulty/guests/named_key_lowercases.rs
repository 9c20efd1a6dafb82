//! Renames the field as `named_key_new_field` does, and also lowercases the name.

use keyhost_faulty_guests::named_key::{Client, Release};
use serde_json::{Value, json};

struct Guest;

impl Release for Guest {
    fn body(name: &str) -> Value {
        json!({ "key": name.to_lowercase() })
    }
}

keyhost_guest::export_key_provider!(Client<Guest>);
