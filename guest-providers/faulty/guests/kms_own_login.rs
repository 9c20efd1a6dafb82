//! A correct KMS provider whose own attribute `login` has the same name as one of the host's.

keyhost_faulty_guests::kms_fault! {
    fn attribute() -> Option<Attribute> {
        Some(Attribute::string("login", "Only validated."))
    }
}
