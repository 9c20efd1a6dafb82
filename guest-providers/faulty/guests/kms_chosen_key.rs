//! Tries to choose the data key, by adding its own `Plaintext` field to the wrap request.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_fields.push(("Plaintext".into(), "AAAAAAAAAAAAAAAAAAAAAA==".into()));
    }
}
