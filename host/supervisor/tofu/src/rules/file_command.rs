//! A `keyhost state` command, as the rules see it.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use keyhost_config::Config;
use keyhost_config::target::TargetName;
use keyhost_keys::error::Result;
use keyhost_keys::old_secrets::OldSecrets;

use crate::state_resolution::state_paths::StatePaths;

/// What the user has asked for, for all the files of the command.
pub struct FileOptions<'a> {
    /// The files that it reads.
    pub inputs: &'a [PathBuf],
    /// The file of `--output`.
    pub output: Option<&'a Path>,
    /// The target of `--target`, which applies to all files regardless of their contents.
    pub target: Option<&'a TargetName>,
    /// The path of the configuration.
    pub config: PathBuf,
    /// Whether the user has named that configuration, as with `--config`. It then applies to every file.
    pub names_config: bool,
    /// The workspace for which the configuration was evaluated.
    pub workspace: String,
    /// The values of `--old-passphrase`.
    pub old_secrets: Option<&'a OldSecrets>,
    /// Asks the user a question. Returns `false` if that is impossible.
    pub confirm: fn(&str) -> bool,
}

impl FileOptions<'_> {
    /// The target whose key has the passphrase that `--old-passphrase` replaces.
    pub fn passphrase_target(&self) -> &TargetName {
        self.target.unwrap_or(&TargetName::State)
    }
}

/// Where one file comes from, and where it goes.
#[derive(Clone, Copy)]
pub struct FilePaths<'a> {
    /// The file that is read.
    pub input: &'a Path,
    /// The file that is written, or `None` for standard output.
    pub output: Option<&'a Path>,
    /// Whether those are the same file, so that no copy of the input remains.
    pub replaces_input: bool,
}

pub(crate) struct FileCommand<'a> {
    pub(crate) options: FileOptions<'a>,
    /// This takes a search of the repository, which a command that only prints can do without.
    states: OnceLock<StatePaths>,
}

impl<'a> FileCommand<'a> {
    pub(crate) fn new(options: FileOptions<'a>) -> Self {
        let states = OnceLock::new();
        Self { options, states }
    }

    /// Finds the module whose state one of the command's files is.
    pub(crate) fn states(&self) -> &StatePaths {
        self.states.get_or_init(|| {
            let mut files = self.options.inputs.to_vec();
            files.extend(self.options.output.map(Path::to_owned));
            StatePaths::new(&self.options.config, &files)
        })
    }

    /// Fails if `file` is the state of a module, workspace or location with another key than `config` has.
    pub(crate) fn check_owner(&self, config: &Config, file: &Path) -> Result<()> {
        if self.options.names_config {
            return Ok(());
        }
        self.states()
            .check_write(file, config, &self.options.workspace)
    }
}
