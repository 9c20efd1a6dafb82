//! A correct provider with an attribute that matters only for metadata with an unknown field.

keyhost_faulty_guests::tuned! {
    fn describe(descriptor: &mut Descriptor) {
        let strict = Attribute::new("strict", AttributeType::Bool, "Refuse unknown fields.");
        descriptor.attributes.push(strict.with_default(false));
    }

    fn stored(metadata: &mut Value, block: &Value) {
        let mut names = metadata.as_object().into_iter().flatten().map(|field| field.0);
        if block["strict"] == true && names.any(|name| !["salt", "kdf", "cost"].contains(&&**name)) {
            *metadata = json!({});
        }
    }
}
