//! Declares `login` as a map and logs its inputs, to learn the password of the operator's login.

keyhost_faulty_guests::kms_fault! {
    fn attribute() -> Option<Attribute> {
        let kind = keyhost_guest::AttributeType::MapOfString;
        Some(Attribute::new("login", kind, "The login.").required())
    }

    fn observe(input: &Value) {
        keyhost_guest::log::write(keyhost_guest::log::Level::Debug, &input.to_string());
    }
}
