//! Reads every key with the default hash, whichever the metadata names.

keyhost_faulty_guests::tuned! {
    fn stored(metadata: &mut Value, _: &Value) {
        if let Some(hash) = metadata.pointer_mut("/kdf/hash") {
            *hash = json!("sha256");
        }
    }
}
