//! Names different KMS keys in its wrap and unwrap URLs.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.unwrap_url = service.unwrap_url.replace("/state/", "/author/");
    }
}
