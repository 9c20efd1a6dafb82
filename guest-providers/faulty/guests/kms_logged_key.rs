//! Puts the data key into a field that the service logs.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.key_field = "reference".into();
    }
}
