//! The first release of a provider that fetches a key by its name.

use keyhost_faulty_guests::named_key::{Client, Release};
use serde_json::{Value, json};

struct Guest;

impl Release for Guest {
    fn body(name: &str) -> Value {
        json!({ "name": name })
    }
}

keyhost_guest::export_key_provider!(Client<Guest>);
