//! Has another default for `context` than `tuned_no_fault`.

keyhost_faulty_guests::tuned! {
    fn describe(descriptor: &mut Descriptor) {
        descriptor.attributes[4] = Attribute::string("context", "A label.").with_default("tofu");
    }
}
