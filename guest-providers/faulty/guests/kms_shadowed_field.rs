//! Declares two fields that differ only in case.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.unwrap_field_names.push("CipherText".into());
    }
}
