//! Installs the file that stops `tofu` from running without keyhost.

use std::path::Path;

use keyhost::tofu::guard;
use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;

use super::passphrase;
use crate::files;

/// The method with which the module beside `config` already encrypts its state.
pub(super) fn own_method(config: &Path) -> Option<String> {
    let module = Outline::read(files::parent(config), &Inputs::default());
    guard::own_method(&module).map(str::to_owned)
}

/// Writes the guard beside `config` unless it exists, and returns a report.
pub(super) fn install(config: &Path) -> anyhow::Result<String> {
    let path = config.with_file_name(guard::FILE_NAME);
    if path.symlink_metadata().is_ok() {
        return Ok(String::new());
    }
    files::create(&path, guard::CONTENTS.as_bytes(), 0o644)?;
    let mut report = format!(
        "wrote {}: commit it, so that tofu fails without `keyhost exec`\n",
        files::shown(&path)
    );
    // The usual .gitignore for OpenTofu excludes override files.
    if passphrase::is_listed(&path, &["--others", "--ignored", "--exclude-standard"]) {
        report += &format!(
            "git ignores it: run `git add --force {}`\n",
            files::in_shell(&path)
        );
    }
    Ok(report)
}
