//! Builds no valid unwrap request for a ciphertext that is longer than the example.

keyhost_faulty_guests::kms_v2_fault! {
    fn unwrap(request: &mut Value, _: &Value) {
        let ciphertext = &mut request["fields"]["ciphertext"];
        if ciphertext.as_str().is_some_and(|text| text.len() > 12) {
            *ciphertext = Value::Null;
        }
    }
}
