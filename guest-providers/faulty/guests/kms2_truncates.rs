//! Sends only the first 64 bytes of a ciphertext, which is enough for the example.

keyhost_faulty_guests::kms_v2_fault! {
    fn unwrap(request: &mut Value, _: &Value) {
        let ciphertext = &mut request["fields"]["ciphertext"];
        let text = ciphertext.as_str().unwrap_or_default();
        *ciphertext = json!(String::from_iter(text.chars().take(64)));
    }
}
