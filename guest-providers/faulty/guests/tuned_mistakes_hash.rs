//! Validates `hash` regardless of case, and then takes `SHA512` for the default.

keyhost_faulty_guests::tuned! {
    fn check(block: &Value) -> Result<(), String> {
        let hash = block["hash"].as_str().map(str::to_lowercase);
        check(&json!({ "iterations": block["iterations"], "hash": hash }))
    }

    fn block(block: &mut Value, _: &mut Keys) {
        if block["hash"] != "sha512" {
            block["hash"] = json!("sha256");
        }
    }
}
