//! Trims slashes from `context`. That is correct, but not as an upgrade of `tuned_no_fault`.

keyhost_faulty_guests::tuned! {
    fn block(block: &mut Value, _: &mut Keys) {
        block["context"] = json!(block["context"].as_str().map(|it| it.trim_matches('/')));
    }
}
