//! What `status` and `rekey` say about the KMS key versions that team key files need.

use std::collections::BTreeMap;

use keyhost::tofu::MemberVersion;
use keyhost_secrets::message::{Message, message};

use crate::cli::Global;
use crate::stderr;

/// The versions that the states' key files need, each once.
#[derive(Default)]
pub(super) struct KeyVersions(BTreeMap<(String, String), MemberVersion>);

impl KeyVersions {
    pub(super) fn add(&mut self, versions: &[MemberVersion]) {
        for version in versions {
            let known = self.0.entry((version.file.clone(), version.subject()));
            let known = known.or_insert_with(|| version.clone());
            // Only some of a file's configurations may be able to ask the KMS.
            if known.current.is_none() && version.current.is_some() {
                known.clone_from(version);
            }
        }
    }

    /// Prints a note for each entry that may need an earlier version.
    pub(super) fn note_unchecked(&self, global: &Global) {
        for ((file, subject), version) in &self.0 {
            if let Some(reason) = &version.unchecked {
                stderr::note(&format!(
                    "note: before you retire a version of its KMS key, renew the entry for {subject} in {file} with `{} team rotate`; it was not checked: {reason}",
                    global.keyhost()
                ));
            }
        }
    }

    /// A message with advice, if an entry is known to need an earlier version.
    pub(super) fn outdated(&self, global: &Global) -> Option<Message> {
        let line = |it: &MemberVersion| Some(format!("{}: {}", it.file, it.problem()?));
        let lines: Vec<_> = self.0.values().filter_map(line).collect();
        let keyhost = global.keyhost();
        (!lines.is_empty()).then(|| {
            message!(
                "retiring an earlier KMS key version would lock out a member",
                causes = &lines,
                help = "run `{keyhost} team rotate` for that file and commit it, then `{keyhost} rekey` and `{keyhost} team retire`",
                help = "if that version is retired already, run `{keyhost} team add` with the member's address instead of `team rotate`"
            )
        })
    }
}
