//! Traps on a malformed response.

keyhost_faulty_guests::kms_fault! {
    fn metadata(response: Value) -> Result<Value, String> {
        Ok(json!({ "ciphertext": response["ciphertext"].as_str().expect("ciphertext") }))
    }
}
