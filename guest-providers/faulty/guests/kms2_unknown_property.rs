//! Adds a property to its service description that keyhost does not recognize.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["method"] = json!("PUT");
    }
}
