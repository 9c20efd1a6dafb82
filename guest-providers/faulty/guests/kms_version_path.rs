//! Leaves the approved path through the version.

keyhost_faulty_guests::kms_fault! {
    fn unwrap(request: &mut UnwrapRequest) {
        request.version = Some("../author".into());
    }
}
