//! Wraps and unwraps with different keys.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["fixed_unwrap_fields"]["id"] = json!("author");
    }
}
