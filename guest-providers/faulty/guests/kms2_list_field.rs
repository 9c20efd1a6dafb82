//! Sends a list as a field of the wrap request, as a batch call would need.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["wrap_fields"]["batch_input"] = json!(["AAAA"]);
    }
}
