//! Passes its compliance cases, but describes the key `dev` for a block that names `prod`.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        for url in [&mut service.wrap_url, &mut service.unwrap_url] {
            *url = url.replace("/prod/", "/dev/");
        }
    }
}
