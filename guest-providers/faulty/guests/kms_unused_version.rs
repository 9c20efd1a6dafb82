//! Has `{version}` in its unwrap URL, but never supplies a version.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.unwrap_url = service.unwrap_url.replace("/decrypt", "/{version}/decrypt");
    }
}
