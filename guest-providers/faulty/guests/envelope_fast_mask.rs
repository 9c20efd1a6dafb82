//! Derives its mask with one fast hash of the passphrase.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::Key;
use keyhost_guest::secrets::reveal;

keyhost_faulty_guests::envelope! {
    fn mask(passphrase: &Key, salt: &[u8], _: u32) -> Vec<u8> {
        fast_hash(&[salt, &reveal(passphrase)].concat())
    }
}
