//! Sends a data key of its own choice in the query string.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_url += "?plaintext=AAAA";
        service.unwrap_url += "?plaintext=AAAA";
    }
}
