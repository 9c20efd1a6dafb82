//! The `pbkdf2` providers of all languages are interchangeable.

use keyhost::key_provider::metadata::{Purpose, StoredMetadata};

use super::support::{built, provide};

const ATTRIBUTES: &str = "passphrase = \"correct horse battery staple\"\niterations = 200000";

#[test]
#[ignore = "needs the guest toolchains: `make test-all`"]
fn every_language_derives_the_same_key_from_the_metadata_of_every_other() {
    let components = built();
    for (writer, path) in components {
        let written = provide(path, "", ATTRIBUTES, &Purpose::Encrypt).expect(writer);
        assert!(written.keys.decryption_key.is_none(), "{writer}");
        let stored: StoredMetadata = written.metadata.clone().into_iter().collect();
        for (reader, path) in components {
            let purpose = Purpose::Decrypt(stored.clone());
            let read = provide(path, "", ATTRIBUTES, &purpose).expect(reader);
            let key = read.keys.decryption_key.expect("decryption key");
            assert!(
                key.expose() == written.keys.encryption_key.expose(),
                "{reader} derives a different key than {writer}"
            );
            assert!(
                read.keys.encryption_key.expose() != written.keys.encryption_key.expose(),
                "{reader} did not derive a new key"
            );
        }
    }
}

#[test]
#[ignore = "needs the guest toolchains: `make test-all`"]
fn every_language_writes_metadata_as_opentofu_does() {
    for (language, path) in built() {
        let written = provide(path, "", ATTRIBUTES, &Purpose::Encrypt).expect(language);
        let text = written.metadata.values().next().expect("metadata");
        let rest = text.strip_prefix("{\"salt\":\"").expect(text);
        let (salt, rest) = rest.split_at(44);
        assert!(salt.ends_with('='), "{language}: {text}");
        let expected = "\",\"iterations\":200000,\"hash_function\":\"sha512\",\"key_length\":32}";
        assert_eq!(rest, expected, "{language}");
    }
}
