//! Adds an undeclared field to the unwrap request.

keyhost_faulty_guests::kms_fault! {
    fn unwrap(request: &mut UnwrapRequest) {
        request.fields.push(("batch_input".into(), "[]".into()));
    }
}
