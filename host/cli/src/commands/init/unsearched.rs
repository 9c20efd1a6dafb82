//! Finds the configuration that a new one overrides outside Git.
//!
//! Without a `.git`, as in a Jujutsu workspace or an exported tree, nothing marks where a project
//! ends, so keyhost does not search parent directories. A new module below a team's configuration
//! then looks like a new project, and `init` would give it a passphrase that no other member has.
//! The parent may also be unrelated, and nested passphrases are a valid setup. So `init` only names
//! the parent, unless that has a team key and the user has not chosen a key.

use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_config::paths::canonical;
use keyhost_secrets::message::{Message, message};
use keyhost_tofu::defaults;

use crate::files;

/// The nearest `keyhost.hcl` above `config`, if that is one too, and is outside Git.
pub(crate) fn unsearched_parent(config: &Path) -> Option<PathBuf> {
    let directory = canonical(files::parent(config));
    let is_in_git = directory.ancestors().any(|top| top.join(".git").exists());
    if is_in_git || !config.ends_with(defaults::CONFIG) {
        return None;
    }

    directory
        .ancestors()
        .skip(1)
        .map(|parent| parent.join(defaults::CONFIG))
        .find(|path| path.is_file())
        .map(|path| relative(&path))
}

/// Refuses to start a passphrase below the configuration `parent` if that has a team key.
pub(super) fn refuse_below_team_key(parent: &Path) -> Result<(), Message> {
    if !parent.with_extension("team").exists() {
        return Ok(());
    }

    let message = message!(
        "a new passphrase here would override the team key of {}",
        files::shown(parent),
        cause = "parent directories are searched only inside a Git repository",
        help =
            "to use the team key, start keyhost in that file's directory, or run `git init` there"
    );
    Err(message.help("for a separate passphrase, pass `--kdf pbkdf2`"))
}
