//! The generated directory of a project, and its manifest, which tells keyhost's files from the
//! author's.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Component, Path};

use anyhow::{Context, ensure};
use clap::ValueEnum;
use keyhost_secrets::file;
use keyhost_secrets::message::message;
use keyhost_secrets::sha256::Digest;
use serde::Deserialize;
use serde_json::json;

use super::{Files, Language, subset};
use crate::contract::Kind;
use crate::{embedded, files};

pub(crate) const DIRECTORY: &str = "keyhost-sdk";

const MANIFEST: &str = "GENERATED.json";

/// No generated file is larger, in bytes.
const MAXIMUM_SIZE: usize = 1 << 20;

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

/// Updates the directory for this keyhost, and returns whether it changed. Only files that are still
/// as keyhost wrote them are replaced or removed. If any other is in the way, nothing changes.
pub(crate) fn refresh(directory: &Path) -> anyhow::Result<bool> {
    let shown = |name: &str| files::shown(&directory.join(name));
    let manifest = read(directory, MANIFEST)?.with_context(|| {
        message!(
            "{} does not exist",
            shown(MANIFEST),
            help = "run this in a project's directory, or pass --directory; if you deleted the file, restore it from version control",
            help = "a project from before {DIRECTORY} builds as it is; to update it, copy its sources and cases into a new one"
        )
    })?;
    let (old, new) = parse(&manifest).with_context(|| {
        message!(
            "{} is damaged, or from a newer keyhost",
            shown(MANIFEST),
            help = "restore it from version control, or update keyhost"
        )
    })?;
    let (mut outdated, mut edited) = (Vec::new(), Vec::new());
    for name in BTreeSet::from_iter(old.keys().chain(new.keys())) {
        match read(directory, name)? {
            found if found.as_deref() == new.get(name).map(String::as_bytes) => {}
            Some(found) if name != MANIFEST && old.get(name) != Some(&digest(&found)) => {
                edited.push(shown(name));
            }
            _ => outdated.push(name),
        }
    }
    ensure!(
        edited.is_empty(),
        message!(
            "refreshing would discard your changes to {}",
            edited.join(", "),
            help = "move each of these files out of {DIRECTORY}, and try again"
        )
    );
    // The manifest goes last, so that another run can finish an interrupted one.
    outdated.sort_by_key(|name| *name == MANIFEST);
    for name in &outdated {
        let path = directory.join(name);
        let failed = || format!("{} cannot be updated", shown(name));
        match new.get(*name) {
            Some(text) => {
                fs::create_dir_all(files::parent(&path)).with_context(failed)?;
                files::publish(&path, text.as_bytes())?;
            }
            None => fs::remove_file(&path).with_context(failed)?,
        }
    }
    Ok(!outdated.is_empty())
}

/// The digests in a manifest, and the files that replace them.
fn parse(bytes: &[u8]) -> Option<(BTreeMap<String, String>, Files)> {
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

/// Reads a file, if it exists. A symbolic link could lead to the author's files, so it is an error.
fn read(directory: &Path, name: &str) -> anyhow::Result<Option<Vec<u8>>> {
    let path = directory.join(name);
    for part in path.ancestors().take_while(|it| it.starts_with(directory)) {
        ensure!(
            !part.is_symlink(),
            message!(
                "{} is a symbolic link",
                files::shown(part),
                help = "replace it with a copy of its target"
            )
        );
    }
    match file::read(&path, MAXIMUM_SIZE) {
        Ok(bytes) => Ok(Some(bytes.to_vec())),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).context(format!("{} cannot be read", files::shown(&path))),
    }
}

fn digest(bytes: &[u8]) -> String {
    Digest::of(bytes).to_string()
}
