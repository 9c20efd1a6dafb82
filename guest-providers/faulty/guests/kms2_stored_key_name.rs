//! Lets stored metadata choose the KMS key for the unwrap request.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["fixed_unwrap_fields"] = json!({});
        service["unwrap_fields"] = json!(["ciphertext", "id"]);
    }
}
