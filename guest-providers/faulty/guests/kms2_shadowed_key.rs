//! Sets a wrap field that a service could take for its own key field.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["key_field"] = json!("msg");
        service["wrap_fields"]["Msg"] = json!("AAAA");
    }
}
