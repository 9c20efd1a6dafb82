//! Stores metadata from which the key cannot be recovered.

keyhost_faulty_guests::kms_fault! {
    fn metadata(_: Value) -> Result<Value, String> {
        Ok(json!({ "ciphertext": "bG9zdA==" }))
    }
}
