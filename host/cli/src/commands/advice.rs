//! Builds the start of a suggested command, so that it acts on the same key file as the running one.

use std::path::{Path, PathBuf};

use keyhost::team::{Selector, TeamKey};
use keyhost::tofu::Module;
use keyhost_config::lookup::{relative, relative_to};

use crate::cli::Global;
use crate::files;

/// The prefixes for the key files of states, which may belong to other configurations.
pub(super) struct Prefixes<'a> {
    global: &'a Global,
    /// The configuration that a command finds in the working directory.
    found: Option<PathBuf>,
}

impl<'a> Prefixes<'a> {
    pub(super) fn new(global: &'a Global) -> Self {
        let found = keyhost::unit::find_state_config(Path::new(""), Some(super::team::PROVIDER));
        let found = found.ok().flatten().map(|path| resolve(&path));
        Self { global, found }
    }

    /// A command line for a state's key file, up to the word `team`.
    pub(super) fn of(&self, module: &Module<'_>, workspace: &str) -> String {
        let key = module.key_selector(workspace);
        key.map_or_else(|| self.global.keyhost(), |key| self.select(&key))
    }

    /// A command line for a key file, up to the word `team`.
    pub(super) fn select(&self, key: &Selector) -> String {
        let global = self.global;
        let (mut words, mut here) = (String::new(), resolve(Path::new(".")));
        // `--config` would apply the configuration to the modules of every other one too.
        if global.named_config().is_none() && self.found != Some(resolve(&key.config)) {
            here = files::parent(&key.config).to_owned();
            words += &format!("cd {} && ", files::in_shell(&relative(&here)));
        }
        if let Some(name) = &key.workspace {
            words += &format!("TF_WORKSPACE={} ", files::in_shell(name.as_ref()));
        }
        let given = global.var_file.iter().filter(|_| key.varies);
        let paths = (given.chain(&key.var_files)).map(|file| relative_to(&here, &resolve(file)));
        let is_needed = |name: &str| key.variables.iter().any(|it| it == name);
        words + &command(global, is_needed, paths)
    }
}

/// A command line for the key file that a `team` command works on, up to the word `team`.
pub(super) fn command_prefix(global: &Global, key: &TeamKey<'_>) -> String {
    let paths = global.var_file.iter().filter(|_| key.varies());
    command(global, |name| key.depends_on(name), paths.cloned())
}

/// Repeats only the `--var` options that are needed, because the others may be secret.
fn command(
    global: &Global,
    is_needed: impl Fn(&str) -> bool,
    var_files: impl Iterator<Item = PathBuf>,
) -> String {
    let mut words = global.keyhost();
    for text in &global.var {
        if text.split_once('=').is_some_and(|it| is_needed(it.0)) {
            words += &format!(" --var {}", files::in_shell(text.as_ref()));
        }
    }
    words.extend(var_files.map(|file| format!(" --var-file {}", files::in_shell(&file))));
    words
}

fn resolve(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}
