//! Names the KMS key only in the body of the wrap request, so the ciphertext chooses the key that
//! unwraps it.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        let url = service.wrap_url.trim_end_matches("/encrypt");
        let (address, key) = url.split_once("/keys/").unwrap_or_default();
        let url = |verb| format!("{address}/crypto/versions/1/{verb}");
        let field = ("id".to_owned(), key.to_owned());
        *service = Service::new(url("encrypt"), url("decrypt"));
        service.wrap_fields.push(field);
    }
}
