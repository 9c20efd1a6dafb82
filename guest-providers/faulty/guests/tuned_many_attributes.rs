//! A correct provider with 100 more attributes, which accept any string and select the key.

keyhost_faulty_guests::tuned! {
    fn describe(descriptor: &mut Descriptor) {
        let label = |number| Attribute::string(&format!("label_{number}"), "A label.");
        descriptor.attributes.extend((0..100).map(label));
    }

    fn block(block: &mut Value, _: &mut Keys) {
        let attributes = block.as_object().into_iter().flatten();
        let labels = attributes.filter(|(name, _)| name.starts_with("label_") || *name == "context");
        block["context"] = json!(json!(Vec::from_iter(labels)).to_string());
    }
}
