//! Names the decrypt endpoint as its wrap URL, so that the host would pass it a decrypt response.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_url = service.wrap_url.replace("encrypt", "decrypt");
    }
}
