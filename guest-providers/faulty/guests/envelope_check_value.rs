//! Also stores a hash of its data key, which is correct.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::Key;

keyhost_faulty_guests::envelope! {
    fn extra(_: &Key, data_key: &[u8]) -> Vec<u8> {
        fast_hash(data_key)
    }
}
