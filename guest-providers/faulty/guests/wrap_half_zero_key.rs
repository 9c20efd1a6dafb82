//! Fills only half of its data key.

use keyhost_guest::handles::random_bytes;

keyhost_faulty_guests::wrapping_client! {
    fn new_key() -> Vec<u8> {
        [random_bytes(16), vec![0; 16]].concat()
    }
}
