//! Sends every unwrap request to the address of the example, whichever the block has.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["unwrap_url"] = json!("https://kms.example/crypto/versions/{version}/decrypt");
    }
}
