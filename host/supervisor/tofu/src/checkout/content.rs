//! Recognizes a state, a plan, a private key or a key file by its content, because a copy can have
//! any name.
//!
//! This is stricter than the parser of `keyhost state`, which takes any ZIP file for a plan and any
//! JSON object with a `version` for a state. A module may well have a Lambda function's ZIP file,
//! or a `package.json`. It may also have a huge log, so only the start of a file is kept.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use keyhost_secrets::{file, text};
use keyhost_states::envelope::Kind;
use keyhost_team::file::MAXIMUM_SIZE as MAXIMUM_KEY_FILE_SIZE;
use memchr::memmem;
use serde::de::{Deserializer, IgnoredAny, MapAccess, Visitor};
use zeroize::Zeroizing;

use super::key_files;

/// How much of a file's start shows whether more is worth reading, in bytes.
const HEAD_SIZE: usize = 4096;

/// How much of a text file is searched, in bytes.
const TEXT_SIZE: usize = 1 << 20;

/// Every private key contains one of these.
const KEY_MARKERS: [&str; 2] = ["AGE-SECRET-KEY-", "PRIVATE KEY-----"];

const UTF_16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// The first entry of a plan's ZIP file, and a later one.
const PLAN_ENTRY: &str = "tfplan";
const MODULES_ENTRY: &str = "tfconfig/modules.json";

/// What a file is, unless it is ordinary.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// An unencrypted state or plan.
    Plaintext(Kind),
    /// The output of `tofu show -json` for a state or plan, which has the same secrets.
    Shown(Kind),
    /// An unencrypted state that `tofu` could not read, because the shell that redirected it has
    /// changed its encoding, or other output precedes it.
    CapturedState,
    /// Text that may have a private key.
    PrivateKey(Bytes),
    /// A team's key file, which may be invalid.
    KeyFile(Bytes),
}

type Bytes = Zeroizing<Vec<u8>>;

impl Content {
    /// Examines a regular file, or a link to one. Anything else is ordinary.
    pub(crate) fn of_file(path: &Path) -> io::Result<Option<Self>> {
        // Opening a pipe would block.
        if !path.metadata()?.is_file() {
            return Ok(None);
        }
        Self::read(File::open(path)?)
    }

    pub(crate) fn read(mut source: impl Read) -> io::Result<Option<Self>> {
        let head = read_up_to(&mut source, HEAD_SIZE)?;
        if head.starts_with(LOCAL_HEADER.signature) {
            return Ok(is_plan(&head, source)?.then_some(Self::Plaintext(Kind::Plan)));
        }

        // Windows PowerShell redirects `tofu state pull` as UTF-16, with a byte order mark.
        let is_utf_16 = UTF_16_MARKS.iter().any(|mark| head.starts_with(mark));
        if !is_utf_16 && memchr::memchr(0, &head).is_some() {
            return Ok(None);
        }
        if key_files::has_header(&head) {
            let bytes = read_up_to(head.chain(source), MAXIMUM_KEY_FILE_SIZE)?;
            return Ok(Some(Self::KeyFile(bytes)));
        }

        let bytes = if head.len() < HEAD_SIZE {
            head
        } else {
            read_up_to(head.chain(source), TEXT_SIZE)?
        };
        let decoded = is_utf_16.then(|| text::decode(&bytes).ok()).flatten();
        let text = match &decoded {
            Some(decoded) => decoded.as_bytes(),
            None => bytes.trim_prefix("\u{feff}".as_bytes()),
        };

        let start = start_of_json(text);
        match Self::of_json(&text[start..]) {
            Some(Self::Plaintext(_)) if is_utf_16 || start > 0 => {
                return Ok(Some(Self::CapturedState));
            }
            Some(content) => return Ok(Some(content)),
            None => {}
        }
        let has_key = KEY_MARKERS.iter().any(|marker| contains(text, marker));
        Ok(has_key.then_some(Self::PrivateKey(bytes)))
    }

    /// The data that this has in plaintext.
    pub(crate) fn data(&self) -> Option<Kind> {
        match self {
            Self::Plaintext(data) | Self::Shown(data) => Some(*data),
            Self::CapturedState => Some(Kind::State),
            Self::PrivateKey(_) | Self::KeyFile(_) => None,
        }
    }

    /// Judges the names of an object's fields, as far as `text` has them.
    fn of_json(text: &[u8]) -> Option<Self> {
        let is_worth_parsing = text.trim_ascii_start().starts_with(b"{")
            && (contains(text, "\"lineage\"") || contains(text, "\"format_version\""));
        if !is_worth_parsing {
            return None;
        }

        let mut names = BTreeSet::new();
        let mut parser = serde_json::Deserializer::from_slice(text);
        let error = parser.deserialize_map(FieldNames(&mut names)).err();
        let has = |name: &str| names.contains(name);

        // The file in which `init` saves the backend has the format of a state.
        if has("backend") {
            return None;
        }
        // Terraform 0.11 keeps the resources and outputs in `modules`.
        if has("lineage") && ["resources", "outputs", "modules"].into_iter().any(has) {
            return Some(Self::Plaintext(Kind::State));
        }

        if has("format_version") {
            // A plan's variables come first, and may fill all of `text`.
            let is_plan = has("planned_values")
                || has("resource_changes")
                || has("terraform_version") && has("variables");
            if is_plan {
                return Some(Self::Shown(Kind::Plan));
            }
            return (has("terraform_version") && has("values")).then_some(Self::Shown(Kind::State));
        }

        // A merge conflict ends the parsing early. No envelope has the first of these names.
        let head = &text[..text.len().min(HEAD_SIZE)];
        let is_damaged_state = error.is_some_and(|error| error.is_syntax())
            && contains(head, "\"terraform_version\"")
            && contains(head, "\"lineage\"");
        is_damaged_state.then_some(Self::Plaintext(Kind::State))
    }
}

/// Skips what `make` or Terragrunt has printed before the output of `tofu`. That output must start a
/// line and end the text, which an example in a manual or in a test's code does not.
fn start_of_json(text: &[u8]) -> usize {
    let head = &text[..text.len().min(HEAD_SIZE)];
    let start = memmem::find(head, b"\n{").map(|newline| newline + 1);
    let Some(start) = start.filter(|_| !head.trim_ascii_start().starts_with(b"{")) else {
        return 0;
    };

    match serde_json::from_slice::<IgnoredAny>(&text[start..]) {
        Err(error) if !error.is_eof() => 0,
        // Only the start of a large file is read.
        Ok(_) | Err(_) => start,
    }
}

fn read_up_to(source: impl Read, size: usize) -> io::Result<Bytes> {
    file::read_from(source.take(size as u64), size)
}

fn contains(text: &[u8], word: &str) -> bool {
    memmem::find(text, word.as_bytes()).is_some()
}

/// Collects the names of an object's fields, and keeps them if the text ends early.
struct FieldNames<'a>(&'a mut BTreeSet<String>);

impl<'de> Visitor<'de> for FieldNames<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(name) = fields.next_key()? {
            self.0.insert(name);
            fields.next_value::<IgnoredAny>()?;
        }
        Ok(())
    }
}

/// A ZIP header that an entry's name follows (APPNOTE.TXT 4.3.7 and 4.3.12).
struct Header {
    signature: &'static [u8],
    /// The position of the name's length, which has two bytes.
    length_offset: usize,
    size: usize,
}

const LOCAL_HEADER: Header = Header {
    signature: b"PK\x03\x04",
    length_offset: 26,
    size: 30,
};

const CENTRAL_HEADER: Header = Header {
    signature: b"PK\x01\x02",
    length_offset: 28,
    size: 46,
};

impl Header {
    /// Whether a part of a ZIP file has such a header for an entry.
    fn names(&self, entry: &str, bytes: &[u8]) -> bool {
        let length = (entry.len() as u16).to_le_bytes();
        memmem::find_iter(bytes, entry)
            .filter_map(|name| name.checked_sub(self.size))
            .any(|start| {
                bytes[start..].starts_with(self.signature)
                    && bytes[start + self.length_offset..].starts_with(&length)
            })
    }
}

/// Whether a ZIP file is a plan, or the start of one. A CI job's archive may have an encrypted plan
/// with the name of a plan's first entry. It then reaches its central directory without the others.
fn is_plan(head: &[u8], mut rest: impl Read) -> io::Result<bool> {
    /// More than a header with its name, which may span two reads.
    const OVERLAP: usize = 128;

    if !LOCAL_HEADER.names(PLAN_ENTRY, head) {
        return Ok(false);
    }

    let mut part = Zeroizing::new(head.to_vec());
    while !LOCAL_HEADER.names(MODULES_ENTRY, &part) {
        if CENTRAL_HEADER.names(PLAN_ENTRY, &part) {
            return Ok(false);
        }

        let next = read_up_to(&mut rest, TEXT_SIZE)?;
        if next.is_empty() {
            break;
        }
        part = Zeroizing::new([&part[part.len().saturating_sub(OVERLAP)..], &next].concat());
    }
    Ok(true)
}

#[cfg(test)]
mod tests;
