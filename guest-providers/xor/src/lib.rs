//! The `xor` key provider: two keys of equal length combined into one, so that
//! decryption requires both. It mirrors OpenTofu's provider of that name.

use keyhost_guest::derivation::xor;
use keyhost_guest::{
    Attribute, Descriptor, Error, Key, KeyProvider, Keys, NoAttributes, NoMetadata, Plugin,
};

struct Xor;

impl Plugin for Xor {
    type Attributes = NoAttributes;

    fn describe() -> Descriptor {
        Descriptor {
            id: "xor".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::key_provider("a", "The first key provider.").required(),
                Attribute::key_provider("b", "The second key provider.").required(),
            ],
        }
    }
}

impl KeyProvider for Xor {
    type Metadata = NoMetadata;

    fn provide(
        _: NoAttributes,
        mut keys: Keys,
        _: Option<NoMetadata>,
    ) -> Result<(Key, NoMetadata), Error> {
        Ok((xor(&keys.take("a")?, &keys.take("b")?), NoMetadata))
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_key_provider!(Xor);
