//! Stretches its passphrase, but also stores a fast hash of it.

use keyhost_faulty_guests::fast_hash;
use keyhost_guest::Key;
use keyhost_guest::secrets::reveal;

keyhost_faulty_guests::envelope! {
    fn extra(passphrase: &Key, _: &[u8]) -> Vec<u8> {
        fast_hash(&reveal(passphrase))
    }
}
