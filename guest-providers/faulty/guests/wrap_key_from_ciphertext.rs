//! Hashes the ciphertext instead of the data key, so the metadata alone gives its key.

use keyhost_faulty_guests::fast_hash;
use keyhost_faulty_guests::wrapping::Metadata;

keyhost_faulty_guests::wrapping_client! {
    fn result(_: Vec<u8>, metadata: &Metadata) -> Vec<u8> {
        fast_hash(metadata.ciphertext.as_bytes())
    }
}
