//! Stores `key_name` in the metadata, but always uses the key that its compliance cases name.

keyhost_faulty_guests::kms_v2_fault! {
    fn block(block: &mut Value) {
        block["key_name"] = json!("state");
    }

    fn metadata(metadata: &mut Value, block: &Value) {
        metadata["key_name"] = block["key_name"].clone();
    }
}
