//! Uses a known key field, but reads it from an object that could repeat the unwrap request.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["key_field"] = json!("value");
        service["unwrap_fields"] = json!(["value"]);
        service["response_object"] = json!("request");
    }
}
