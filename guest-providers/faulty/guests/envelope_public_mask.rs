//! Derives its mask from the salt alone, so the metadata gives its key.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::Key;

keyhost_faulty_guests::envelope! {
    fn mask(_: &Key, salt: &[u8], _: u32) -> Vec<u8> {
        fast_hash(salt)
    }
}
