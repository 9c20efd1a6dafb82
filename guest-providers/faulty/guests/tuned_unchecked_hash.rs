//! Accepts any hash name, and then panics on an unknown one.

keyhost_faulty_guests::tuned! {
    fn check(block: &Value) -> Result<(), String> {
        check(&json!({ "iterations": block["iterations"], "hash": "sha256" }))
    }

    fn block(block: &mut Value, _: &mut Keys) {
        assert!(block["hash"] == "sha256" || block["hash"] == "sha512");
    }
}
