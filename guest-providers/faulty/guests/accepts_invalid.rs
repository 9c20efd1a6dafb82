//! Accepts a configuration that its compliance cases declare invalid.

keyhost_faulty_guests::faulty! {
    fn check(_: &keyhost_faulty_guests::Attributes) -> Result<(), String> {
        Ok(())
    }
}
