//! Omits the key's name from both URLs, so that the version placeholder selects the key.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_url = service.wrap_url.replace("/state/", "/");
        service.unwrap_url = service.unwrap_url.replace("/state/", "/{version}/");
    }
}
