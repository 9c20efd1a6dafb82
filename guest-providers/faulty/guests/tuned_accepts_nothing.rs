//! Rejects every block.

keyhost_faulty_guests::tuned! {
    fn check(_: &Value) -> Result<(), String> {
        Err("no".to_owned())
    }
}
