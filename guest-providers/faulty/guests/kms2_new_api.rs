//! Follows the service to a new path, and is otherwise `kms2_no_fault`.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        for name in ["wrap_url", "unwrap_url"] {
            let url = service[name].as_str().unwrap_or_default();
            service[name] = json!(url.replace("/crypto/", "/crypto2/"));
        }
    }
}
