//! Lower-cases `key_name`, which `kms2_no_fault` does not.

keyhost_faulty_guests::kms_v2_fault! {
    fn block(block: &mut Value) {
        block["key_name"] = json!(block["key_name"].as_str().map(str::to_lowercase));
    }
}
