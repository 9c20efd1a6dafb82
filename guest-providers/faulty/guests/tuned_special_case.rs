//! Changes the key for one value of `context`, which no generated block has.

keyhost_faulty_guests::tuned! {
    fn block(block: &mut Value, _: &mut Keys) {
        if block["context"] == "production" {
            block["context"] = json!("prod");
        }
    }
}
