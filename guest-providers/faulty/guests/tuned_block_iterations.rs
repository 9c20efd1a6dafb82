//! Decrypts with the block's `iterations` instead of the stored value.

keyhost_faulty_guests::tuned! {
    fn stored(metadata: &mut Value, block: &Value) {
        if let Some(iterations) = metadata.pointer_mut("/kdf/iterations") {
            *iterations = block["iterations"].clone();
        }
    }
}
