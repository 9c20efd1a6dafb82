//! Declares one of the host's attributes as a plain attribute.

keyhost_faulty_guests::kms_fault! {
    fn attribute() -> Option<Attribute> {
        Some(Attribute::string("client_certificate", "A certificate."))
    }
}
