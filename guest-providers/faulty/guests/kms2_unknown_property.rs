//! Adds a property that the host does not know to its service description.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["method"] = json!("PUT");
    }
}
