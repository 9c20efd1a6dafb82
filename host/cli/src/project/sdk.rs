//! The generated directory of a project, and its manifest, which tells keyhost's files from the
//! author's.

use std::collections::BTreeMap;
use std::path::{Component, Path};

use clap::ValueEnum;
use keyhost_secrets::sha256::Digest;
use serde::Deserialize;
use serde_json::json;

use super::{Files, Language, subset};
use crate::contract::Kind;
use crate::embedded;

pub(crate) const DIRECTORY: &str = "keyhost-sdk";

pub(crate) const MANIFEST: &str = "GENERATED.json";

#[derive(Deserialize)]
struct Manifest {
    language: String,
    kind: String,
    /// The digest of each file as keyhost wrote it.
    sha256: BTreeMap<String, String>,
}

/// The files of the directory, including the manifest.
pub(super) fn files(language: Language, kind: Kind) -> Files {
    let mut files = super::templates(language, kind, DIRECTORY);
    let mut wit = subset::wit(kind);
    match language {
        Language::Rust => {
            for (path, text) in subset::rust(kind) {
                *files.entry(format!("src/{path}")).or_default() += &text;
            }
        }
        // Only these toolchains read WIT. The other languages get it as documentation.
        Language::Python | Language::JavaScript if kind.has_handles() => {
            let http = embedded::template_layer("wit").into_iter();
            wit.extend(http.map(|(path, text)| (path, text.to_owned())));
        }
        _ => {}
    }
    files.extend(
        wit.into_iter()
            .map(|(path, text)| (format!("wit/{path}"), text)),
    );
    let digests = files
        .iter()
        .map(|(path, text)| (path, digest(text.as_bytes())));
    let manifest = json!({
        "about": "keyhost generated this directory. Do not edit it; `keyhost new --refresh` updates it.",
        "keyhost": env!("CARGO_PKG_VERSION"),
        "kind": kind.name(),
        "language": language.to_string().to_lowercase(),
        "sha256": BTreeMap::from_iter(digests),
    });
    files.insert(MANIFEST.to_owned(), format!("{manifest:#}\n"));
    files
}

/// The digests in a manifest, and the files that replace them.
pub(crate) fn parse(bytes: &[u8]) -> Option<(BTreeMap<String, String>, Files)> {
    let manifest: Manifest = serde_json::from_slice(bytes).ok()?;
    let language = Language::from_str(&manifest.language, false).ok()?;
    let kind = Kind::from_str(&manifest.kind, false).ok()?;
    let mut parts = manifest
        .sha256
        .keys()
        .flat_map(|it| Path::new(it).components());
    let is_inside = parts.all(|part| matches!(part, Component::Normal(_)));
    is_inside.then(|| (manifest.sha256, files(language, kind.latest())))
}

pub(crate) fn digest(bytes: &[u8]) -> String {
    Digest::of(bytes).to_string()
}
