//! Makes Git ignore the passphrase, but none of the files that must be committed.

use std::io;
use std::path::Path;

use keyhost_git::is_listed_by_git;
use keyhost_secrets::file;
use keyhost_secrets::message::message;

use crate::error::{Context, Result, ensure};
use crate::files::{self, Access};

/// Keeps the generated passphrase out of Git.
pub(super) const PASSPHRASE: &str = keyhost_tofu::defaults::PASSPHRASE_FILE;

/// The usual `.gitignore` for OpenTofu excludes override files, such as the guard.
pub(super) const GUARD: &str = "!keyhost_override.tf";

/// The maximum size of a `.gitignore` that keyhost appends to, in bytes.
const MAXIMUM_SIZE: usize = 1 << 20;

/// Appends an entry, unless it is in effect already. Returns a report.
pub(super) fn append(config: &Path, entry: &str) -> Result<String> {
    let path = config.with_file_name(".gitignore");
    let name = files::shown(&path);
    refuse_link(config)?;
    let mut contents = match file::read(&path, MAXIMUM_SIZE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        read => read
            .with_context(|| format!("{name} cannot be read"))?
            .to_vec(),
    };

    // Any later pattern but keyhost's own could reverse the entry.
    let text = String::from_utf8_lossy(&contents);
    let is_in_effect = text
        .lines()
        .rev()
        .take_while(|line| [PASSPHRASE, GUARD].contains(line))
        .any(|line| line == entry);
    if is_in_effect {
        return Ok(String::new());
    }

    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    if contents.last().is_some_and(|last| *last != b'\n') {
        contents.extend(newline.bytes());
    }
    contents.extend(format!("{entry}{newline}").bytes());
    files::replace(&path, &contents, Access::Kept(0o644))?;
    Ok(format!("added {entry} to {name}: commit it\n"))
}

/// Fails if no entry in the `.gitignore` beside `file` would have any effect.
fn refuse_link(file: &Path) -> Result<()> {
    let path = file.with_file_name(".gitignore");
    ensure!(
        !path.is_symlink(),
        message!(
            "{} is a symbolic link, so Git does not read it",
            files::shown(&path),
            help = "replace it with a copy of its target"
        )
    );
    Ok(())
}

/// Returns a line that tells the user to force-add `path` if Git ignores it, or else an empty
/// string.
pub(in crate::commands) fn report_ignored(path: &Path) -> String {
    if is_listed_by_git(path, &["--others", "--ignored", "--exclude-standard"]) {
        format!(
            "git ignores it: run `git add --force {}`\n",
            files::in_shell(path)
        )
    } else {
        String::new()
    }
}
