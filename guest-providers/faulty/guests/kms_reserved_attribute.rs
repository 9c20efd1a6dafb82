//! Declares `client_certificate`, an attribute that the host reserves, as a non-secret
//! string.

keyhost_faulty_guests::kms_fault! {
    fn attribute() -> Option<Attribute> {
        Some(Attribute::string("client_certificate", "A certificate."))
    }
}
