//! A correct KMS provider that declares an attribute `login`, a name that the host also uses for
//! one of its own attributes.

keyhost_faulty_guests::kms_fault! {
    fn attribute() -> Option<Attribute> {
        Some(Attribute::string("login", "Only validated."))
    }
}
