//! Sends different key IDs in the wrap and unwrap requests: an alias, then the resolved ID.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.unwrap_field_names.push("id".into());
        service.wrap_fields.push(("id".into(), "alias".into()));
    }

    fn unwrap(request: &mut UnwrapRequest) {
        request.fields.push(("id".into(), "resolved".into()));
    }
}
