//! Takes the data key from a response field that could repeat the stored ciphertext.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["response_key_field"] = json!("cipherText");
    }
}
