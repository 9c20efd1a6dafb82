//! A KMS provider that ends its URLs with the key's name, and leaves it to the host to refuse an empty one.

keyhost_faulty_guests::kms_v2_fault! {
    fn block(block: &mut Value) {
        block["key_name"] = json!(format!("_{}", block["key_name"].as_str().unwrap_or_default()));
    }

    fn service(service: &mut Value) {
        let name = service["key_id"].as_str().unwrap_or("_")[1..].to_owned();
        service["wrap_url"] = json!(format!("https://kms.example/encrypt/{name}"));
        service["unwrap_url"] = json!(format!("https://kms.example/decrypt/{name}"));
    }
}
