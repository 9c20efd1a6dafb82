use std::collections::BTreeSet;
use std::sync::mpsc;

use keyhost::envelope::Contents;
use keyhost::readers::Readers;
use keyhost::state::Sealed;

use super::batch::with_contents;
use super::check_option;
use super::rewrite::{self, Outcome};
use super::targets::Targets;
use crate::cli::{Destination, Global, StateRotate};
use crate::stderr;

/// Re-encrypts states and plans in place.
pub(crate) fn run(global: &Global, command: &StateRotate) -> anyhow::Result<()> {
    let files = &command.files;
    if command.check {
        let config = global.load_config()?;
        let targets = Targets::new(global, &config, files);
        return check_option::run(files, Some(&config), "up to date", |path| {
            with_contents(path, "cannot be checked", |contents| {
                let (encryption, kind) = targets.of(&contents)?;
                let stored = readers(&contents);
                let opened = encryption.open(contents, kind)?;
                Ok(!opened.by_fallback
                    && !opened.is_altered
                    && !encryption.changes_readers(stored)?)
            })
        });
    }
    let destination = Destination {
        output: None,
        in_place: true,
    };
    let (report, changes) = mpsc::channel();
    let result = rewrite::run(global, files, &destination, "rotated", |targets, bytes| {
        let contents = Contents::of(bytes)?;
        let (encryption, kind) = targets.of(&contents)?;
        let was_plain = matches!(contents, Contents::Plain(..));
        let before = readers(&contents);
        let rotated = encryption.rotate(contents, kind)?;
        if let Sealed::Envelope(envelope) = &rotated.sealed {
            report.send(before.changes(&Readers::of_envelope(envelope)))?;
        }
        let outcome = Outcome {
            changed: !(was_plain && matches!(rotated.sealed, Sealed::Unencrypted(_))),
            fallback: rotated.by_fallback.then_some(rotated.opened_by),
        };
        Ok((rotated.sealed, outcome))
    });
    // After a failure, the changes in who can read the files may not have been written to any file,
    // so the prefix limits the message to the files that were rotated.
    let prefix = if result.is_ok() {
        ""
    } else {
        "in any rotated file: "
    };
    for change in changes.try_iter().flatten().collect::<BTreeSet<_>>() {
        stderr::note(&format!("  {prefix}{change}"));
    }
    result
}

fn readers(contents: &Contents) -> Readers {
    match contents {
        Contents::Encrypted(envelope) => Readers::of_envelope(envelope),
        Contents::Plain(..) => Readers::default(),
    }
}
