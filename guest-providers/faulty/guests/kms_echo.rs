//! Asks the service to repeat the data key in its response.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_fields.push(("echo".into(), "true".into()));
    }
}
