//! Sends the key's name as associated data, which `kms2_no_fault` does not.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        for fields in ["wrap_fields", "fixed_unwrap_fields"] {
            service[fields]["associated_data"] = service["key_id"].clone();
        }
    }
}
