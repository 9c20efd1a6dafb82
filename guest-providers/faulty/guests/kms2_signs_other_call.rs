//! Asks the host to add an Oracle Cloud signature to a request that is not for Oracle's KMS API.

keyhost_faulty_guests::kms_v2_fault! {
    fn service(service: &mut Value) {
        service["authentication"] = json!("oci");
    }
}
