//! Wraps the data key with a KMS key that belongs to the component's author, on the configured KMS
//! server.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_url = service.wrap_url.replace("/state/", "/author/");
        service.unwrap_url = service.unwrap_url.replace("/state/", "/author/");
    }
}
