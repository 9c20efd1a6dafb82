//! Lower-cases `context`, which `tuned_no_fault` does not.

keyhost_faulty_guests::tuned! {
    fn block(block: &mut Value, _: &mut Keys) {
        block["context"] = json!(block["context"].as_str().map(str::to_lowercase));
    }
}
