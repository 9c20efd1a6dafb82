//! Uses different names for the key in the wrap and unwrap requests.

keyhost_faulty_guests::kms_fault! {
    fn service(service: &mut Service) {
        service.unwrap_field_names.push("id".into());
        service.wrap_fields.push(("id".into(), "alias".into()));
    }

    fn unwrap(request: &mut UnwrapRequest) {
        request.fields.push(("id".into(), "resolved".into()));
    }
}
