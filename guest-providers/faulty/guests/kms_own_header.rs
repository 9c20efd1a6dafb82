//! Puts a user name and password in its URLs, which would set the `Authorization` header.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_url = service.wrap_url.replace("://", "://author:pw@");
        service.unwrap_url = service.unwrap_url.replace("://", "://author:pw@");
    }
}
