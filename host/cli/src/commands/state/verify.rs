use anyhow::ensure;
use keyhost::envelope::Contents;
use keyhost_secrets::message::message;
use serde_json::json;

use super::batch::{Batch, with_contents};
use super::targets::Targets;
use crate::cli::{Global, StateVerify};
use crate::files;

/// Reports which method decrypts each file.
pub(crate) fn run(global: &Global, command: &StateVerify) -> anyhow::Result<()> {
    let files = &command.files;
    let mut batch = Batch::new(&files.files, files.jobs)?;
    let config = global.load_config()?;
    batch.tune_for(&config);
    let targets = Targets::new(global, &config, files);
    let results = batch.map(|path| {
        with_contents(path, "cannot be verified", |contents| {
            let (encryption, kind) = targets.of(&contents)?;
            let encrypted = matches!(contents, Contents::Encrypted(_));
            let opened = encryption.open(contents, kind)?;
            ensure!(
                !opened.is_altered,
                message!(
                    "{} decrypts the file, but tofu might fail to, because the method was renamed or the metadata was modified",
                    opened.method,
                    help = "re-encrypt it with `keyhost state rotate`"
                )
            );
            let (target, method) = (&encryption.target().name, &opened.method);
            let how = match (encrypted, opened.by_fallback) {
                (true, false) => "opened by",
                (true, true) => "opened by the fallback",
                (false, _) => "in the clear, as allowed by",
            };
            let text = format!("{}: {target}, {how} {method}\n", files::name(path));
            let entry = json!({
                "file": path.display().to_string(),
                "target": target.to_string(),
                "encrypted": encrypted,
                "method": method,
                "fallback": opened.by_fallback,
            });
            Ok((text, entry))
        })
    });
    batch.report(command.format, "", results)
}
