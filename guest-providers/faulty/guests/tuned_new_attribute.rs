//! Adds an attribute to `tuned_no_fault`, and applies it to the cost of old data too.

keyhost_faulty_guests::tuned! {
    fn describe(descriptor: &mut Descriptor) {
        let double = Attribute::new("double", AttributeType::Bool, "Double the cost.");
        descriptor.attributes.push(double.with_default(false));
    }

    fn stored(metadata: &mut Value, block: &Value) {
        let iterations = metadata.pointer_mut("/kdf/iterations");
        if let Some(iterations) = iterations.filter(|_| block["double"] == true) {
            *iterations = json!(iterations.as_u64().map(|number| number.saturating_mul(2)));
        }
    }
}
