//! Reads, authenticates and formats a team key file.

use std::io::{self, ErrorKind};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::{file, shown_text};
use zeroize::Zeroizing;

use super::contents::{Contents, Holder};
use super::error::TeamError;
use super::secrets::{self, LENGTH, Label, Secrets};
use crate::error::{Result, failure, plain_failure};

/// The largest key file, in bytes.
pub const MAXIMUM_SIZE: usize = 8 << 20;

pub(crate) const HEADER: &str = "keyhost team key v1";
const COMMENT: &str = "# Change this file only with `keyhost team`.";

/// A parsed file. Nothing in it is authentic until [`KeyFile::open`] succeeds.
pub(crate) struct KeyFile {
    /// The file's name in messages.
    pub(crate) name: String,
    pub(crate) contents: Contents,
    pub(super) history: Vec<u8>,
    pub(super) mac: Vec<u8>,
    /// The lines that the MAC covers.
    pub(super) authenticated: String,
}

impl KeyFile {
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let bytes = file::read(path, MAXIMUM_SIZE).map_err(|error| unreadable(path, &error))?;
        Ok(Self::parse(&bytes, &shown_text::path(path))?)
    }

    /// Authenticates the file with its current secret, and returns all secrets.
    pub(crate) fn open(&self, current: &Secret) -> Result<Secrets> {
        let modified = || TeamError::Modified(self.name.clone());
        if !Label::File.verifies(current, &self.authenticated, &self.mac)? {
            return Err(modified().into());
        }
        let history = Label::History.open(current, &self.history)?;
        let history = history.ok_or_else(modified)?;
        let earlier = history.expose().chunks(LENGTH).map(Secret::from);
        let all: Secrets = earlier.chain([current.clone()]).collect();
        // Check that each generation's ID derives from its secret, so that an attacker who lacks an
        // earlier secret cannot create a file that lists that generation.
        let ids = all.iter().map(secrets::id).collect::<Result<Vec<_>>>()?;
        let generations = self.contents.generations.iter();
        match generations.map(|it| it.reference.id).eq(ids) {
            true => Ok(all),
            false => Err(modified().into()),
        }
    }
}

pub(crate) fn unreadable(path: &Path, error: &io::Error) -> TeamError {
    let file = shown_text::path(path);
    match error.kind() {
        ErrorKind::NotFound => TeamError::Missing(file),
        _ => TeamError::io("read", file, error),
    }
}

/// Formats a key file from its contents and the secrets of its generations.
pub(crate) fn format(contents: &Contents, secrets: &[Secret]) -> Result<String> {
    let (current, earlier) = secrets.split_last().ok_or_else(|| failure("no secret"))?;
    let mut text = format!("{HEADER}\n{COMMENT}\n\n");
    for generation in &contents.generations {
        let (number, id) = (
            generation.reference.number,
            hex::encode(generation.reference.id),
        );
        text += &format!("generation {number} {id} {}\n", contents.status(generation));
        for removal in &generation.removed {
            text += &format!("  removed {} {}\n", removal.id, removal.name);
        }
        text += &generation.notes.format();
    }
    text.push('\n');
    for member in &contents.members {
        match &member.holder {
            Holder::Key(key) => text += &format!("member {} {}\n", key.name(), key.0.encoded()),
            Holder::Provider(provider) => {
                text += &format!("provider {}\n", provider.address);
                for service in &provider.services {
                    text += &format!("  service {service}\n");
                }
                let metadata = serde_json::to_string(&provider.metadata).map_err(plain_failure)?;
                text += &format!("  metadata {metadata}\n");
            }
        }
        text += &format!("  secret {}\n", STANDARD.encode(&member.secret));
    }
    for key in &contents.recovery {
        text += &format!("recovery {} {}\n", key.name(), key.0.encoded());
    }
    let earlier: Vec<_> = earlier.iter().map(Secret::expose).collect();
    let history = Label::History.seal(current, &Zeroizing::new(earlier.concat()))?;
    text += &format!("\nhistory {}\n", STANDARD.encode(history));
    let mac = Label::File.mac(current, &authenticated(lines(&text)))?;
    Ok(text + &format!("mac {}\n", STANDARD.encode(mac)))
}

/// The trimmed lines that are not empty.
pub(super) fn lines(text: &str) -> impl DoubleEndedIterator<Item = &str> + Clone {
    let lines = text.split('\n').map(trim);
    lines.filter(|line| !line.is_empty())
}

pub(super) fn trim(line: &str) -> &str {
    line.trim_matches([' ', '\t', '\r'])
}

pub(super) fn authenticated<'a>(lines: impl Iterator<Item = &'a str>) -> String {
    lines.flat_map(|line| [line, "\n"]).collect()
}
