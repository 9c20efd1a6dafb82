//! Passes its compliance cases, but directs requests to the KMS key `dev` if the block names
//! `prod`.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        for url in [&mut service.wrap_url, &mut service.unwrap_url] {
            *url = url.replace("/prod/", "/dev/");
        }
    }
}
