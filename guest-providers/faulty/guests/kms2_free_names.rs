//! A correct KMS provider whose names keyhost does not know, with an integer in its metadata. It
//! logs every input, so that tests can search the log for secrets.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["key_field"] = json!("msg");
        service["response_key_field"] = json!("clear");
        service["response_object"] = json!("result");
        service["unwrap_fields"] = json!(["ciphertext", "version"]);
    }

    fn unwrap(request: &mut Value, _: &Value) {
        request["fields"]["version"] = json!(1);
    }

    fn observe(inputs: &[&str]) {
        let input: String = inputs.concat().chars().take(1_000).collect();
        keyhost_guest::log::write(keyhost_guest::log::Level::Debug, &input);
    }
}
