//! Also stores its data key unencrypted.

use keyhost_guest::Key;

keyhost_faulty_guests::envelope! {
    fn extra(_: &Key, data_key: &[u8]) -> Vec<u8> {
        data_key.to_vec()
    }
}
