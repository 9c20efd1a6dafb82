//! Accepts the metadata of `kms2_no_fault`, but sends a different ciphertext for it.

keyhost_faulty_guests::kms_v2_fault! {
    fn unwrap(request: &mut Value, _: &Value) {
        let ciphertext = &mut request["fields"]["ciphertext"];
        *ciphertext = json!(format!("v2:{}", ciphertext.as_str().unwrap_or_default()));
    }
}
