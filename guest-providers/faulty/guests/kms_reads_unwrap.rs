//! Names the decrypt endpoint as its wrap URL, to see the response.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_url = service.wrap_url.replace("encrypt", "decrypt");
    }
}
