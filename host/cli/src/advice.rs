//! Completes the commands that messages suggest, so that they act on the right keys and states.
//!
//! A message holds a plain command, such as `keyhost team retire`. If the user ran
//! `keyhost --var env=prod team rotate`, that would act on another environment's key. So keyhost
//! prints `keyhost --var env=prod team retire`.
//!
//! [`Advice`] holds what a suggested command must repeat. [`current`] returns that of the running
//! command, and the builders here narrow it to the module, workspace or team key file that one
//! message is about. [`crate::stderr`] completes the help of errors and warnings. Any other output
//! must go through [`Advice::complete`].
//!
//! A configuration is *named* if `--config` or `KEYHOST_CONFIG` gives its path. It then applies in
//! every directory. Otherwise keyhost searches for it, so a command that needs another
//! configuration must start with `cd`.

mod command;
mod running;
mod suggested;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost::key_provider::KeyProviders;
use keyhost::team::{Selector, TeamKey};
use keyhost::tofu::Module;
use keyhost::tofu::diagnosis::Finding;
use keyhost::unit;
use keyhost_config::inputs::OWN_PREFIX;
use keyhost_config::lookup::relative_to;
use keyhost_config::paths::{canonical, identity};
use keyhost_config::workspace;
use keyhost_secrets::message::Message;
use serde::{Deserialize, Serialize};

use crate::cli::team::PROVIDER;
use crate::operands::{in_shell, parent};
use suggested::{count_commands, replace_commands};

pub(crate) use running::{add_config, current, keep_exported, pass_on, start, use_key};

const WORKSPACE: &str = "TF_WORKSPACE";

/// The directory, environment and options of suggested commands.
///
/// It holds no value that may be secret, because it is printed, and because `exec` serializes it
/// into its command's environment.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Advice {
    /// The absolute working directory. The relative paths below start here.
    base: PathBuf,
    /// The absolute directory to `cd` into before every command, unless it is `base`.
    entered: Option<PathBuf>,
    /// The module that the message is about. If it has its own configuration, the commands that
    /// cannot be given a module, such as `team`, `cd` into it.
    module: Option<PathBuf>,
    /// The `NAME=VALUE` assignments that precede a command.
    environment: BTreeMap<String, String>,
    /// The environment variables that override a default with a value that may be secret. They get
    /// a placeholder for the user to fill in.
    #[serde(default)]
    required: BTreeSet<String>,
    /// Whether `TF_WORKSPACE` gets such a placeholder.
    is_workspace_unknown: bool,
    /// The named configuration.
    config: Option<PathBuf>,
    /// Whether `KEYHOST_CONFIG` named it, and not `--config`.
    is_config_from_environment: bool,
    /// The `--var` options. A value is `None` until a configuration shows that it is not secret.
    variables: BTreeMap<String, Option<String>>,
    /// Which of those each loaded configuration declares, by its absolute directory.
    declared: BTreeMap<PathBuf, BTreeSet<String>>,
    /// The `--var-file` options. `None` stands for a pipe, which cannot be read again.
    var_files: Vec<Option<PathBuf>>,
    /// The value of `team --key`.
    key: Option<String>,
    /// The value of `credentials --helper`.
    helper: Option<String>,
    /// The value of `--key-file`, which limits `rekey` and `status` to one team key's states.
    key_file: Option<PathBuf>,
    /// The value of `rekey --workspace`.
    rekeyed_workspace: Option<String>,
    /// The operands of `rekey` and `status`.
    directories: Vec<PathBuf>,
    /// The program to run in place of `tofu`.
    tofu: Option<PathBuf>,
    /// The value of `-chdir` in `keyhost exec -- tofu`. It is left out if `entered` is set.
    chdir: Option<PathBuf>,
    migrate_from: Option<String>,
    /// Options of `exec` that only another `exec` repeats, as shell text.
    exec_options: Vec<String>,
    /// The ephemeral resources of `exec` and the options that pass their values, as shell text.
    leases: Option<String>,
    /// The advice of the `exec` that this process runs under, whose leases a command needs too.
    enclosing: Option<Box<Self>>,
    /// Replaces this advice in `team` commands; see [`Self::with_key`].
    #[serde(skip)]
    for_team: Option<Box<Self>>,
    /// Whether the user may run another suggested command in the same shell afterwards.
    #[serde(skip)]
    is_among_others: bool,
    /// Whether further messages may follow this one; see [`Self::streamed`].
    #[serde(skip)]
    is_streamed: bool,
}

impl Advice {
    /// Completes each command that is in backquotes, or indented on a line of its own.
    pub(crate) fn complete(&self, text: &str) -> String {
        let advice = self.clone().among(count_commands(text));
        replace_commands(text, |plain| advice.command(plain))
    }

    /// Completes the commands in a message's help. Its summary and causes only mention commands.
    pub(crate) fn complete_help(&self, message: &Message) -> Message {
        let count = message
            .advice()
            .iter()
            .map(|text| count_commands(text))
            .sum();
        let advice = self.clone().among(count);
        message.clone().map_advice(|text| advice.complete(text))
    }

    /// [Selects](Self::select) the team key file that is configured for a state, if there is one.
    pub(crate) fn for_state(self, module: &Module<'_>, workspace: &str) -> Self {
        match module.key_selector(workspace) {
            Some(key) => self.select(&key),
            None => self,
        }
    }

    /// Like [`Self::select`], but leaves all commands other than `team` as they are. It copies the
    /// advice, so a later builder does not change the options of `team` commands.
    pub(crate) fn with_key(mut self, key: Option<&Selector>) -> Self {
        if let Some(key) = key {
            self.for_team = Some(Box::new(self.clone().select(key)));
        }
        self
    }

    /// Aims all commands at one team key file, by setting whatever chooses that file: the
    /// directory, `--key`, the workspace and the variables.
    pub(crate) fn select(mut self, key: &Selector) -> Self {
        self.for_team = None;
        self.module = None;

        // The key file may belong to another configuration than a `team` command would find here.
        // `--config` would apply that one to every module, so change the directory instead.
        let found_here = unit::find_state_config(Path::new(""), Some(PROVIDER))
            .ok()
            .flatten()
            .map(|path| canonical(&path));
        if self.config.is_none() && found_here != Some(canonical(&key.config)) {
            self = self.enter(parent(&key.config));
        }

        self.key = key.key.as_ref().map(ToString::to_string);
        if let Some(name) = &key.workspace {
            self.environment.insert(WORKSPACE.into(), name.clone());
        } else if key.varies {
            // A selector omits the default workspace. The user may have selected another one,
            // which could choose another key file.
            let here = self.here().to_owned();
            self = self.in_workspace(&here, workspace::DEFAULT);
        }

        // A `states` block can declare `var_files` for a state, and they override the user's own
        // values. A `team` command gets them as `--var-file`, which has no such precedence. So drop
        // the values that they override.
        self.variables
            .retain(|name, _| !key.overridden.contains(name));
        self.retain_exported(|name| key.overridden.iter().all(|other| other != name));
        for file in &key.var_files {
            self.var_files
                .push(Some(relative_to(&self.base, &canonical(file))));
        }
        self
    }

    /// Makes `rekey` and `status` cover every state that `config`, or its team `key`, encrypts.
    pub(crate) fn covering(mut self, config: &Path, key: Option<&TeamKey<'_>>) -> Self {
        let directory = parent(config);

        // A configuration that is found by searching covers the modules below its directory.
        // Configurations elsewhere in the repository may share its key file.
        let is_found = self.config.is_none();
        if is_found {
            let top = canonical(directory);
            let sharing_directories = key
                .into_iter()
                .flat_map(TeamKey::other_users)
                .map(parent)
                .filter(|other| !other.starts_with(&top))
                .map(|other| relative_to(&self.base, other));
            self.directories = vec![directory.to_owned()];
            self.directories.extend(sharing_directories);
        }

        // Some of these states may have another key file, which this user may be unable to unlock.
        // That happens if variables or the workspace choose the file, or if the directories hold
        // further configurations. `--key-file` leaves those states out.
        let has_other_configs =
            || is_found && (self.directories.len() > 1 || unit::has_nested_config(directory));
        self.key_file = key
            .filter(|key| key.varies() || has_other_configs())
            .map(|key| key.path().to_owned());
        self
    }

    /// Makes `rekey` and `status` search these directories.
    pub(crate) fn searching(mut self, directories: &[PathBuf]) -> Self {
        self.directories = directories.to_vec();
        self
    }

    /// Makes commands run in the module beside `config`, where `tofu` has to run. If the user named
    /// a configuration, they name `config`.
    pub(crate) fn beside(mut self, config: &Path) -> Self {
        if self.config.is_some() {
            self.config = Some(config.to_owned());
        }
        self.enter(parent(config))
    }

    /// Aims commands at one of several modules, or at its state in `workspace`.
    pub(crate) fn about(mut self, module: &Path, workspace: Option<&str>) -> Self {
        self.module = Some(module.to_owned());
        self.chdir = (module != Path::new(".")).then(|| module.to_owned());
        match workspace {
            Some(name) => self.in_workspace(module, name),
            None => self,
        }
    }

    /// Sets `TF_WORKSPACE`, unless a command for `module` would use the workspace `name` anyway.
    pub(crate) fn in_workspace(mut self, module: &Path, name: &str) -> Self {
        // With a named configuration, commands stay in the working directory, so the workspace that
        // is selected there counts too.
        let differs_here = self.config.is_some() && workspace::chosen(&self.base) != name;
        if differs_here || workspace::chosen(module) != name {
            self.environment.insert(WORKSPACE.into(), name.into());
        }
        self
    }

    /// Records that the output suggests `count` commands. If there are several, each `cd` goes in a
    /// subshell, so that the next command starts in the same directory. A lone command gets no
    /// subshell, because fish has none.
    pub(crate) fn among(mut self, count: usize) -> Self {
        self.is_among_others |= count > 1;
        self
    }

    /// Records that the message is printed before it is known whether others follow. Its command
    /// gets no subshell. If it changes the directory, later commands `cd` to an absolute path.
    pub(crate) fn streamed(mut self) -> Self {
        self.is_streamed = true;
        self
    }

    /// Leaves `TF_WORKSPACE` for the user to fill in, as after a script that used several.
    pub(crate) fn in_unknown_workspace(mut self) -> Self {
        self.is_workspace_unknown = true;
        self.environment.remove(WORKSPACE);
        self
    }

    /// The completed message for a finding, such as an `errored.tfstate` that `tofu` left behind.
    pub(crate) fn describe(mut self, finding: &Finding) -> Message {
        // The commands for these findings decrypt or encrypt a file. They need the key of the
        // file's module, so they run there.
        match finding {
            Finding::ErroredState(module)
            | Finding::EncryptedPush {
                directory: module, ..
            } if self.config.is_none() && config_of(module).is_some() => {
                self = self.enter(module);
            }
            Finding::UnencryptedBackup(path) if self.has_other_config(parent(path)) => {
                self = self.enter(parent(path));
            }
            _ => {}
        }

        let runs_beside_file = self.entered.is_some();
        self.complete_help(&finding.explain_with(runs_beside_file, in_shell))
    }

    /// Like [`Self::describe`], but suggests no `rekey` that could give `module` the wrong key.
    pub(crate) fn describe_in(
        self,
        finding: &Finding,
        providers: &KeyProviders<'_>,
        module: &Path,
    ) -> Message {
        let message = self.describe(finding);
        let suggests_rekey = matches!(
            finding,
            Finding::UnencryptedState(_) | Finding::PossiblyUnencryptedBackend(_)
        );
        if suggests_rekey && let Some(advice) = providers.advice_before_rekey(module) {
            return message.without_help().help(advice);
        }
        message
    }

    /// The variables that commands get from the environment, such as `env` for `TF_VAR_env`.
    pub(crate) fn exported(&self) -> impl Iterator<Item = &str> {
        let keys = self.environment.keys().chain(&self.required);
        keys.filter_map(|key| variable_of(key))
    }

    /// Drops each [exported](Self::exported) variable that `keeps` rejects.
    fn retain_exported(&mut self, keeps: impl Fn(&str) -> bool) {
        self.environment
            .retain(|key, _| variable_of(key).is_none_or(&keeps));
        self.required
            .retain(|key| variable_of(key).is_none_or(&keeps));
    }

    fn enter(mut self, directory: &Path) -> Self {
        let directory = canonical(&self.base.join(directory));
        self.entered = (directory != self.base).then_some(directory);
        self
    }

    /// The directory in which commands run.
    fn here(&self) -> &Path {
        self.entered.as_ref().unwrap_or(&self.base)
    }

    /// Whether a command would find another configuration if it ran in `directory`.
    fn has_other_config(&self, directory: &Path) -> bool {
        self.config.is_none() && config_of(&self.base.join(directory)) != config_of(&self.base)
    }
}

/// The variable that a `KEYHOST_VAR_…` or `TF_VAR_…` environment variable sets.
fn variable_of(key: &str) -> Option<&str> {
    key.strip_prefix(OWN_PREFIX).or(key.strip_prefix("TF_VAR_"))
}

/// The configuration that a search from `directory` finds.
fn config_of(directory: &Path) -> Option<PathBuf> {
    Some(identity(&unit::find_config(directory).ok()??))
}
