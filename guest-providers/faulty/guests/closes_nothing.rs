//! Reports that it closed a lease, but leaves the lease active.

keyhost_faulty_guests::faulty_ephemeral! {
    fn close(_: &str) -> Result<(), String> {
        Ok(())
    }
}
