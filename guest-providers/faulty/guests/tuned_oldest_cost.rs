//! A correct provider that refuses cheaper data on request. That bound rises only with the cost.

keyhost_faulty_guests::tuned! {
    fn describe(descriptor: &mut Descriptor) {
        let oldest = Attribute::new("oldest", AttributeType::Number, "The lowest stored cost.");
        descriptor.attributes.push(oldest.with_default(200_000));
    }

    fn check(block: &Value) -> Result<(), String> {
        if block["oldest"].as_u64() > block["iterations"].as_u64() {
            return Err("oldest is above iterations".to_owned());
        }
        check(block)
    }

    fn stored(metadata: &mut Value, block: &Value) {
        let cost = metadata["kdf"]["iterations"].as_u64();
        if cost.is_some() && cost < block["oldest"].as_u64() {
            *metadata = json!({});
        }
    }
}
