use keyhost_guest::AttributeType::{Number, String};
use keyhost_guest::{Attribute, Descriptor};

pub(crate) fn descriptor() -> Descriptor {
    Descriptor {
        id: "pbkdf2".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        attributes: vec![
            Attribute::passphrase("passphrase", "At least 16 bytes. Set this or chain."),
            Attribute::key_provider("chain", "A key provider to use instead of a passphrase."),
            Attribute::new(
                "iterations",
                Number,
                "The number of iterations, at least 200000.",
            )
            .with_default(600_000),
            Attribute::new("key_length", Number, "The length of the key in bytes.")
                .with_default(32),
            Attribute::new(
                "salt_length",
                Number,
                "The length of the random salt in bytes.",
            )
            .with_default(32),
            Attribute::new("hash_function", String, "sha256 or sha512.").with_default("sha512"),
        ],
    }
}
