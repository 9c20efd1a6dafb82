//! Asks the service to echo the data key in its wrap response.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_fields.push(("echo".into(), "true".into()));
    }
}
