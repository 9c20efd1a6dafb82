//! What a key file records about a generation in comments.
//!
//! Release 0.2.0 ignores these comments, and drops them when it changes the file. So no note is
//! needed to read the file, and those about generations only rule out what is assumed without them.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::contents::Generation;
use super::file::lines;
use super::metadata::Id;

const UNKNOWN_TO: &str = "# unknown to those removed in ";
const PENDING: &str = "# removal not retired";
const REPLACED: &str = "# replaced entry ";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Notes {
    /// The generations whose removed holders never knew this one, where the numbers do not show it.
    pub(crate) unknown_to: BTreeSet<Id>,
    /// Whether this generation's removals are not retired, although its predecessor is.
    pub(crate) is_pending: bool,
    /// The [encrypted entries](super::replaced) of the providers whose key this generation replaced.
    pub(crate) replaced: BTreeSet<Vec<u8>>,
}

impl Notes {
    pub(super) fn format(&self) -> String {
        let mut text = String::new();
        for id in &self.unknown_to {
            text += &format!("  {UNKNOWN_TO}{}\n", hex::encode(id));
        }
        if self.is_pending {
            text += &format!("  {PENDING}\n");
        }
        for entry in &self.replaced {
            text += &format!("  {REPLACED}{}\n", STANDARD.encode(entry));
        }
        text
    }

    /// Adds the note on a line, if it has a valid one.
    fn add(&mut self, line: &str) {
        if line == PENDING {
            self.is_pending = true;
        } else if let Some(encoded) = line.strip_prefix(UNKNOWN_TO)
            && let Ok(bytes) = hex::decode(encoded)
            && let Ok(id) = Id::try_from(bytes)
        {
            self.unknown_to.insert(id);
        } else if let Some(encoded) = line.strip_prefix(REPLACED)
            && let Ok(entry) = STANDARD.decode(encoded)
        {
            self.replaced.insert(entry);
        }
    }
}

/// Gives each of the generations that were parsed from `text` the notes below its line.
pub(super) fn read(text: &str, generations: &mut [Generation]) {
    let mut generations = generations.iter_mut();
    let mut last = None;
    for line in lines(text) {
        if line.starts_with("generation ") {
            last = generations.next();
        } else if let Some(Generation { notes, .. }) = &mut last {
            notes.add(line);
        }
    }
}
