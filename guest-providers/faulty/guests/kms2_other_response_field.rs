//! Reads the key from another field of the response than `kms2_no_fault` does.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["response_key_field"] = json!("clear");
    }
}
