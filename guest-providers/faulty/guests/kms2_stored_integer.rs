//! Sends a stored integer in a field that the description does not declare.

keyhost_faulty_guests::kms_v2_fault! {
    fn unwrap(request: &mut Value, _: &Value) {
        request["fields"]["slot"] = json!(2);
    }
}
