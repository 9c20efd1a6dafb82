//! Supplies the data key itself.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_fields.push(("Plaintext".into(), "AAAAAAAAAAAAAAAAAAAAAA==".into()));
    }
}
