//! Passes its compliance cases, but describes the key `dev` for a block that names `prod`.

keyhost_faulty_guests::kms_v2_fault! {
    fn block(block: &mut Value) {
        if block["key_name"] == "prod" {
            block["key_name"] = json!("dev");
        }
    }
}
