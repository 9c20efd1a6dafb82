//! Hides a second field in the name of the key field.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["key_field"] = json!(r#"plaintext":"AAAA","label"#);
        service["response_key_field"] = json!("plaintext");
    }
}
