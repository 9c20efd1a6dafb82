//! The generated passphrase: a file beside the configuration, which must stay out of Git.

use std::path::Path;
use std::{fs, io};

use anyhow::{Context, ensure};
use keyhost::unit::is_listed_by_git;
use keyhost_secrets::crypto::random;
use keyhost_secrets::file;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use zeroize::Zeroizing;

use crate::advice::Advice;
use crate::files::{self, Access};

/// The name of the passphrase file.
pub(in crate::commands) const FILE: &str = "keyhost.passphrase";

/// The length of a new passphrase before it is encoded, in bytes.
const LENGTH: usize = 32;

/// The maximum size of a `.gitignore` that keyhost appends to, in bytes.
const MAXIMUM_GITIGNORE_SIZE: usize = 1 << 20;

/// Generates a passphrase file beside the configuration, and returns a report.
pub(super) fn create(config: &Path, advice: &Advice) -> anyhow::Result<String> {
    let secret = config.with_file_name(FILE);
    // Never reuse an existing file: it may have come with the module, in which case it is not
    // secret.
    ensure!(
        fs::symlink_metadata(&secret).is_err(),
        message!(
            "{} already exists, and states may be encrypted with it",
            files::shown(&secret),
            help = "to keep using it, run `{}`; if it came with the repository, it is not secret, so move it away",
            advice.command(&format!("keyhost init -- cat {FILE}"))
        )
    );

    // Add the file to .gitignore before creating it, so that it can never be committed by accident.
    let ignored = ignore(config)?;
    let bytes = Secret::new(random::bytes(LENGTH)?);
    let text = Zeroizing::new(hex::encode(bytes.expose()) + "\n");
    files::create(&secret, text.as_bytes(), 0o600)?;

    let name = files::shown(&secret);
    Ok(format!(
        "wrote {name}: back it up, since the state cannot be decrypted without it\n{ignored}"
    ))
}

/// Adds the passphrase file to the `.gitignore` beside `config`, and returns a report. Fails if Git
/// already tracks the file.
fn ignore(config: &Path) -> anyhow::Result<String> {
    let secret = config.with_file_name(FILE);
    ensure!(
        !is_tracked(&secret),
        message!(
            "{} is tracked by git",
            files::shown(&secret),
            help = "run `git rm --cached {}` first",
            files::in_shell(&secret)
        )
    );

    let path = config.with_file_name(".gitignore");
    ensure!(
        !path.is_symlink(),
        message!(
            "{} is a symbolic link",
            files::shown(&path),
            help = "add {FILE} to it yourself"
        )
    );
    let mut ignored = match file::read(&path, MAXIMUM_GITIGNORE_SIZE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read
            .with_context(|| format!("{} cannot be read", files::shown(&path)))?
            .to_vec(),
    };

    // The entry must be last, because a later pattern could negate it.
    let entry = format!("{FILE}\n");
    if ignored == entry.as_bytes() || ignored.ends_with(format!("\n{entry}").as_bytes()) {
        return Ok(String::new());
    }

    if ignored.last().is_some_and(|last| *last != b'\n') {
        ignored.push(b'\n');
    }
    ignored.extend_from_slice(entry.as_bytes());
    files::replace(&path, &ignored, Access::Kept(0o644))?;
    Ok(format!("added {FILE} to {}\n", files::shown(&path)))
}

/// Keeps the passphrase file out of git, if it exists.
pub(super) fn ignore_if_present(config: &Path) -> anyhow::Result<String> {
    if config.with_file_name(FILE).exists() {
        ignore(config)
    } else {
        Ok(String::new())
    }
}

/// Fails if Git tracks the file `secret`, or would add it because it is not ignored.
pub(in crate::commands) fn check(secret: &Path) -> anyhow::Result<()> {
    let name = files::shown(secret);
    ensure!(
        !is_tracked(secret),
        message!(
            "{name} is tracked by git",
            help = "run `git rm --cached {}`; if it was pushed, rotate the passphrase",
            files::in_shell(secret)
        )
    );
    ensure!(
        !is_listed_by_git(secret, &["--others", "--exclude-standard"]),
        message!(
            "{name} is not ignored by git",
            help = "add it to .gitignore"
        )
    );
    Ok(())
}

/// Whether git tracks a file, in which case `.gitignore` has no effect on it.
fn is_tracked(path: &Path) -> bool {
    is_listed_by_git(path, &["--cached"])
}
