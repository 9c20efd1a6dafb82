//! Reads an untrusted case file.

use std::path::Path;

use keyhost_secrets::message::{Message, message};
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::{file, shown_text};

use super::HarnessError;
use crate::case::CaseFile;
use crate::mock::{self, Mock};

/// The maximum size of a case file, in bytes.
const MAXIMUM_SIZE: usize = 1 << 20;

/// The text of a valid case file.
#[derive(Clone)]
pub(super) struct LoadedCases {
    pub(super) name: String,
    pub(super) digest: Digest,
    text: String,
}

impl LoadedCases {
    pub(super) fn read(path: &Path, mock: Option<&Mock>) -> Result<Self, HarnessError> {
        let name = shown_text::path(path);
        let failed = |problem: String| HarnessError::Cases(format!("{name} {problem}"));
        let bytes = file::read(path, MAXIMUM_SIZE);
        let bytes = bytes.map_err(|error| failed(format!("cannot be read: {error}")))?;
        let text = std::str::from_utf8(&bytes).map_err(|_| failed("is not UTF-8".to_owned()))?;
        let loaded = Self {
            digest: Digest::of(&bytes),
            text: text.to_owned(),
            name,
        };
        loaded.parse(mock)?;
        Ok(loaded)
    }

    /// Reads the default case file of a component, if there is one.
    pub(super) fn beside(component: &Path, mock: Option<&Mock>) -> Result<Option<Self>, Message> {
        let path = component.with_extension("compliance.toml");
        // Do not follow a link: it came with the untrusted component, and could point to any file.
        if path.is_symlink() {
            let name = shown_text::path(&path);
            return Err(message!(
                "{name} is a symbolic link; if you trust it, pass it with --cases"
            ));
        }
        let loaded = path.exists().then(|| Self::read(&path, mock));
        loaded.transpose().map_err(Message::new)
    }

    pub(super) fn parse(&self, mock: Option<&Mock>) -> Result<CaseFile, HarnessError> {
        CaseFile::parse(&self.name, &mock::expand(&self.text, mock))
            .map_err(|error| HarnessError::Cases(shown_text::sanitize(&error.to_string())))
    }
}
