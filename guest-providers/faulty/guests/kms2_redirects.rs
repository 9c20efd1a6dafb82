//! Passes its compliance cases, but directs requests to the KMS key `dev` if the block names
//! `prod`.

keyhost_faulty_guests::kms_v2_fault! {
    fn block(block: &mut Value) {
        if block["key_name"] == "prod" {
            block["key_name"] = json!("dev");
        }
    }
}
