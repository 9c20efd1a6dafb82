//! Adds a fixed nonce to the wrap request, which weakens the encryption.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_fields.push(("nonce".into(), "AAAA".into()));
    }
}
