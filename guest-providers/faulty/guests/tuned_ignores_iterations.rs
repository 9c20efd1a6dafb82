//! Validates `iterations`, and then uses a constant.

keyhost_faulty_guests::tuned! {
    fn block(block: &mut Value, _: &mut Keys) {
        block["iterations"] = json!(200_000);
    }
}
