//! What `status` and `rekey` say about the KMS key versions that team key files need.

use std::collections::BTreeMap;

use keyhost::tofu::MemberVersion;
use keyhost_secrets::message::{Message, message};

use crate::stderr;

/// The versions that the states' key files need, each once, with the prefix of commands for its file.
#[derive(Default)]
pub(super) struct KeyVersions(BTreeMap<(String, String), (MemberVersion, String)>);

impl KeyVersions {
    pub(super) fn add(&mut self, versions: &[MemberVersion], prefix: &str) {
        for version in versions {
            let known = self.0.entry((version.file.clone(), version.subject()));
            let (known, _) = known.or_insert_with(|| (version.clone(), prefix.to_owned()));
            // Only some of a file's configurations may be able to ask the KMS.
            if known.current.is_none() && version.current.is_some() {
                known.clone_from(version);
            }
        }
    }

    /// Prints a note for each entry that may need an earlier version.
    pub(super) fn note_unchecked(&self) {
        for ((file, subject), (version, keyhost)) in &self.0 {
            if let Some(reason) = &version.unchecked {
                stderr::note(&format!(
                    "note: before you retire a version of its KMS key, renew the entry for {subject} in {file} with `{keyhost} team rotate`; it was not checked: {reason}"
                ));
            }
        }
    }

    /// A message with advice, if an entry is known to need an earlier version.
    pub(super) fn outdated(&self) -> Option<Message> {
        let causes = self.0.values().filter_map(|(version, keyhost)| {
            Some(message!(
                "{}: {}",
                version.file,
                version.problem()?,
                help = "run `{keyhost} team rotate` for that file and commit it, then `{keyhost} rekey` and `{keyhost} team retire`",
                help = "if that version is retired already, run `{keyhost} team add` with the member's address instead of `team rotate`"
            ))
        });
        let causes = Vec::from_iter(causes);
        let summary = "retiring an earlier KMS key version would lock out a member";
        (!causes.is_empty()).then(|| Message::new(summary).causes(&causes))
    }
}
