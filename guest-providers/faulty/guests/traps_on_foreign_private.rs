//! Panics on private state that it did not create.

use keyhost_faulty_guests::ephemeral::close;

keyhost_faulty_guests::faulty_ephemeral! {
    fn close(private: &str) -> Result<(), String> {
        assert_eq!(private.len(), 16);
        close(private)
    }
}
