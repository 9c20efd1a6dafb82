//! Uses the decrypt endpoint as its wrap URL, so that the host would show the component a
//! decrypt response.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.wrap_url = service.wrap_url.replace("encrypt", "decrypt");
    }
}
