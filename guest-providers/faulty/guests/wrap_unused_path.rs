//! Stores the master key's path, but unwraps with the block's name, which is correct.

use keyhost_faulty_guests::wrapping::Metadata;

keyhost_faulty_guests::wrapping_client! {
    fn store(metadata: &mut Metadata) {
        metadata.key_name.insert_str(0, "keys/");
    }
}
