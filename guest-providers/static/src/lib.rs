//! The `static` key provider: a literal key from the configuration, for tests
//! and as the start of a chain. It mirrors OpenTofu's provider of that name.

use keyhost_guest::{Attribute, Descriptor, Error, Key, KeyProvider, Keys, NoAttributes, Plugin};
use serde::{Deserialize, Serialize};

/// The string that OpenTofu's `static` provider stores to recognize its own metadata.
const MAGIC: &str = "Hello world!";

struct Static;

#[derive(Serialize, Deserialize)]
struct Metadata {
    magic: String,
}

impl Plugin for Static {
    type Attributes = NoAttributes;

    fn describe() -> Descriptor {
        Descriptor {
            id: "static".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![Attribute::key("key", "The key in hexadecimal.").required()],
        }
    }
}

impl KeyProvider for Static {
    type Metadata = Metadata;

    fn provide(
        _: NoAttributes,
        mut keys: Keys,
        stored: Option<Metadata>,
    ) -> Result<(Key, Metadata), Error> {
        if stored.is_some_and(|stored| stored.magic != MAGIC) {
            return Err(Error::invalid_metadata(
                "invalid magic string for the static key provider",
            ));
        }
        let magic = MAGIC.to_owned();
        Ok((keys.take("key")?, Metadata { magic }))
    }
}

#[cfg(target_arch = "wasm32")]
#[global_allocator]
static ALLOCATOR: keyhost_guest::CallAllocator = keyhost_guest::CallAllocator::new();

keyhost_guest::export_key_provider!(Static);
