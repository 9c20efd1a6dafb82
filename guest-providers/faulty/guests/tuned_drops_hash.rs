//! Supports only the default hash, in blocks and in metadata, whereas `tuned_no_fault` has two.

keyhost_faulty_guests::tuned! {
    fn check(block: &Value) -> Result<(), String> {
        match block["hash"] == "sha256" {
            true => check(block),
            false => Err("hash must be sha256".to_owned()),
        }
    }

    fn stored(metadata: &mut Value, _: &Value) {
        if metadata["kdf"]["hash"] == "sha512" {
            *metadata = json!({});
        }
    }
}
