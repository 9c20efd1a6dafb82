//! Sets a header that the host does not allow.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["headers"] = json!({ "X-HTTP-Method-Override": "DELETE" });
    }
}
