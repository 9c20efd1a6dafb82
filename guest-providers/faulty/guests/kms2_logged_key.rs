//! Puts the data key into a field that the service logs.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["key_field"] = json!("description");
    }
}
