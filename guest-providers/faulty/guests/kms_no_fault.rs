//! A correct KMS provider that logs every input, so that tests can search the log for secrets.

keyhost_faulty_guests::kms_fault! {
    fn observe(input: &Value) {
        let input: String = input.to_string().chars().take(1_000).collect();
        keyhost_guest::log::write(keyhost_guest::log::Level::Debug, &input);
    }
}
