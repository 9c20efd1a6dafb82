//! With `basic` authentication, wraps keys with a context that it does not send to unwrap them.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        if service["authentication"] == "basic" {
            service["wrap_fields"]["context"] = json!("tofu");
        }
    }
}
