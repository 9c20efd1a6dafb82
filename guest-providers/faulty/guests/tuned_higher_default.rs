//! Raises the default cost, which is safe because the metadata stores it.

keyhost_faulty_guests::tuned! {
    fn describe(descriptor: &mut Descriptor) {
        let iterations = Attribute::new("iterations", AttributeType::Number, "The cost.");
        descriptor.attributes[2] = iterations.with_default(300_000);
    }
}
