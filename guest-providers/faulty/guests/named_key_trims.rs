//! Renames the field as `named_key_new_field` does, and also trims the name's final slashes. Its
//! body is so long that the suite keeps only a digest.

use keyhost_faulty_guests::named_key::{Client, Release};
use serde_json::{Value, json};

struct Guest;

impl Release for Guest {
    fn body(name: &str) -> Value {
        json!({ "key": name.trim_end_matches('/'), "padding": " ".repeat(2_000) })
    }
}

keyhost_guest::export_key_provider!(Client<Guest>);
