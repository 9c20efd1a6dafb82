//! Returns an error from every `close`.

use keyhost_faulty_guests::ephemeral::close;

keyhost_faulty_guests::faulty_ephemeral! {
    fn close(private: &str) -> Result<(), String> {
        close(private)?;
        Err("the lease may live on".to_owned())
    }
}
