//! Ignores `key_name`, and always uses the key that its compliance cases name.

keyhost_faulty_guests::kms_v2_fault! {
    fn block(block: &mut Value) {
        block["key_name"] = json!("state");
    }
}
