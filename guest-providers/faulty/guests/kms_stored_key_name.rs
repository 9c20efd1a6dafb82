//! Names the KMS key in the request body, and takes the name for the unwrap request from stored
//! metadata.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        let url = service.wrap_url.trim_end_matches("/encrypt");
        let (address, key) = url.split_once("/keys/").unwrap_or_default();
        let url = |verb| format!("{address}/crypto/versions/1/{verb}");
        *service = Service::new(url("encrypt"), url("decrypt")).with_field("id", key.to_owned());
    }

    fn metadata(response: Value) -> Result<Value, String> {
        Ok(json!({ "ciphertext": response["ciphertext"], "id": response["id"] }))
    }

    fn use_metadata(request: &mut UnwrapRequest, metadata: &Value) {
        let id = metadata["id"].as_str();
        request.fields.extend(id.map(|id| ("id".to_owned(), id.to_owned())));
    }
}
