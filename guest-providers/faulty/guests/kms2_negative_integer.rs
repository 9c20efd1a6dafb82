//! Sends a stored number that is outside the allowed range.

keyhost_faulty_guests::kms_v2_fault! {
    fn unwrap(request: &mut Value, _: &Value) {
        request["fields"]["ciphertext"] = json!(-1);
    }
}
