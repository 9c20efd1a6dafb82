//! Names no key in the unwrap request, so the ciphertext selects the key.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        for name in ["fixed_unwrap_fields", "key_id_field", "key_id"] {
            service[name] = Value::Null;
        }
    }
}
