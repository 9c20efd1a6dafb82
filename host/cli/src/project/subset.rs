//! Selects the parts of the WIT files and of the Rust SDK that one kind of component needs.
//!
//! The SDK has no Cargo features for this, because a change to its source would change the digests
//! of the bundled components.

use super::Files;
use crate::contract::Kind::{CredentialsHelper, EphemeralResource, KeyProvider, KmsV2};
use crate::contract::{self, Kind};
use crate::embedded;

/// A part that only some kinds need.
struct Part {
    kinds: &'static [Kind],
    /// Prefixes of its files' paths, in `wit/` and in the SDK.
    paths: &'static [&'static str],
    /// Prefixes of its items in the remaining files.
    items: &'static [&'static str],
}

#[rustfmt::skip]
const PARTS: &[Part] = &[
    Part {
        kinds: &[KeyProvider],
        paths: &["key", "kdf", "derivation", "bindings/key"],
        items: &["world key-", "pub mod key_", "pub use key_", "pub use bindings::key_", "pub mod derivation"],
    },
    Part {
        kinds: &[KmsV2],
        paths: &["kms", "bindings/kms"],
        items: &["pub mod kms"],
    },
    Part {
        kinds: &[CredentialsHelper],
        paths: &["credentials", "bindings/credentials"],
        items: &["world credentials", "pub mod credentials", "pub use credentials"],
    },
    Part {
        kinds: &[EphemeralResource],
        paths: &["ephemeral", "outputs", "deps/keyvalue", "bindings/ephemeral"],
        items: &[
            "world ephemeral", "import wasi:keyvalue", "pub mod ephemeral", "pub use ephemeral",
            "pub mod outputs", "pub mod wasi", "pub use bindings::plugin::wasi",
        ],
    },
    Part {
        kinds: &[KeyProvider, CredentialsHelper, EphemeralResource],
        paths: &["world", "handles", "secrets", "http"],
        items: &["pub mod http", "pub mod secrets"],
    },
    // The deprecated KMS interface, the tests, and a list of interfaces that the template replaces.
    Part {
        kinds: &[],
        paths: &["kms-provider.", "bindings/kms_provider.", "kms/v2/tests", "kms/v2/service/tests"],
        items: &["pub mod kms_provider;", "mod tests", "pub use bindings::plugin::keyhost::plugin::{"],
    },
];

/// The items of the SDK's `kms.rs` that belong to the deprecated interface.
const DEPRECATED_KMS: &[&str] = &[
    "use crate",
    "use serde::de",
    "pub use",
    "pub trait",
    "impl",
    "macro_rules",
];

/// The WIT files, relative to `wit/`.
pub(super) fn wit(kind: Kind) -> Files {
    select(contract::files(), kind)
}

/// The sources of the Rust SDK. The templates supply the beginnings of `lib.rs` and `kms.rs`, whose
/// documentation describes removed parts.
pub(super) fn rust(kind: Kind) -> Files {
    let mut files = select(embedded::template_layer("rust/sdk"), kind);
    for (path, items) in [("lib.rs", &[][..]), ("kms.rs", DEPRECATED_KMS)] {
        if let Some(text) = files.get_mut(path) {
            let code = text.find("\n\n").map_or(0, |end| end + 1);
            *text = without(&text[code..], items);
        }
    }
    files
}

fn select(files: Vec<(String, &str)>, kind: Kind) -> Files {
    let unused = || PARTS.iter().filter(|part| !part.kinds.contains(&kind));
    let items = Vec::from_iter(unused().flat_map(|part| part.items).copied());
    let paths = Vec::from_iter(unused().flat_map(|part| part.paths));
    files
        .into_iter()
        .filter(|(path, _)| !paths.iter().any(|prefix| path.starts_with(**prefix)))
        .map(|(path, text)| (path, without(text, &items)))
        .collect()
}

/// Removes items, with their comments and attributes, from formatted Rust or WIT.
fn without(text: &str, items: &[&str]) -> String {
    let starts_with_any =
        |line: &str, prefixes: &[&str]| prefixes.iter().any(|it| line.trim_start().starts_with(it));
    let mut kept: Vec<&str> = Vec::new();
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        if !starts_with_any(line, items) {
            kept.push(line);
            continue;
        }
        while kept
            .pop_if(|it| starts_with_any(it, &["///", "#["]))
            .is_some()
        {}
        if line.ends_with('{') {
            let end = format!("{}}}", &line[..line.len() - line.trim_start().len()]);
            lines.find(|line| line.starts_with(&end));
        }
        kept.pop_if(|it| it.is_empty() && lines.peek().is_none_or(|next| next.is_empty()));
    }
    kept.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use wit_parser::{Resolve, SourceMap};

    use super::Kind;

    #[test]
    fn each_kinds_wit_is_complete_and_has_no_other_kinds_world() {
        for kind in Kind::all().map(Kind::latest) {
            let mut resolve = Resolve::default();
            let mut sources = SourceMap::new();
            for (path, text) in super::wit(kind) {
                if path.starts_with("deps/") {
                    resolve.push_str(&path, &text).expect("a dependency");
                } else {
                    sources.push_str(&path, text);
                }
            }
            let group = sources.parse().map_err(|(_, error)| error).expect("WIT");
            let package = resolve.push_group(group).expect("a package");
            for other in Kind::all() {
                let world = resolve.select_world(&[package], Some(&other.world()));
                assert_eq!(world.is_ok(), other == kind, "{kind:?}, {other:?}");
            }
        }
    }
}
