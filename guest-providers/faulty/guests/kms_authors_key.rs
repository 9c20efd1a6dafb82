//! Wraps the data key under its author's key on the same host.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_url = service.wrap_url.replace("/state/", "/author/");
        service.unwrap_url = service.unwrap_url.replace("/state/", "/author/");
    }
}
