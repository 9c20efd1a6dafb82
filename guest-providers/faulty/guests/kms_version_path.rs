//! Escapes the approved path with `..` in the version.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.unwrap_url = service.unwrap_url.replace("/decrypt", "/{version}/decrypt");
    }

    fn unwrap(request: &mut UnwrapRequest) {
        request.version = Some("../author".into());
    }
}
