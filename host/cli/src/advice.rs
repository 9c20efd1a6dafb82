//! What a suggested command must repeat from the running one, in order to act on the same keys and
//! states.
//!
//! Messages contain plain commands, such as `keyhost rekey`. [`crate::stderr`] completes those in
//! the advice of errors and warnings. Any other output goes through [`Advice::complete`].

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

/// The options of suggested commands. It holds no value that may be secret.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Advice {
    /// The working directory, in which the other paths start.
    base: PathBuf,
    /// The absolute directory that commands must run in, if it is another one.
    entered: Option<PathBuf>,
    /// The module that the message is about, which may have its own configuration.
    module: Option<PathBuf>,
    environment: BTreeMap<String, String>,
    /// The environment variables that override a default with a value that cannot be repeated.
    #[serde(default)]
    required: BTreeSet<String>,
    is_workspace_unknown: bool,
    config: Option<PathBuf>,
    is_config_from_environment: bool,
    /// The `--var` options. A value is absent until a configuration shows that it is public.
    variables: BTreeMap<String, Option<String>>,
    /// Which of those each configuration declares, by its absolute directory.
    declared: BTreeMap<PathBuf, BTreeSet<String>>,
    /// `None` stands for a pipe.
    var_files: Vec<Option<PathBuf>>,
    key: Option<String>,
    helper: Option<String>,
    key_file: Option<PathBuf>,
    /// The value of `rekey --workspace`.
    rekeyed_workspace: Option<String>,
    directories: Vec<PathBuf>,
    tofu: Option<PathBuf>,
    chdir: Option<PathBuf>,
    migrate_from: Option<String>,
    /// Options of `exec` that only another `exec` repeats, as shell text.
    exec_options: Vec<String>,
    /// The ephemeral resources of `exec` and the options that pass their values, as shell text.
    leases: Option<String>,
    enclosing: Option<Box<Self>>,
    /// Replaces this advice in `team` commands.
    #[serde(skip)]
    for_team: Option<Box<Self>>,
    /// Whether the user may run another suggested command in the same shell afterwards.
    #[serde(skip)]
    is_among_others: bool,
    #[serde(skip)]
    is_streamed: bool,
}

impl Advice {
    /// For the team key file that is configured for a state.
    pub(crate) fn for_state(self, module: &Module<'_>, workspace: &str) -> Self {
        match module.key_selector(workspace) {
            Some(key) => self.select(&key),
            None => self,
        }
    }

    /// Like [`Self::select`], but only for `team` commands.
    pub(crate) fn with_key(mut self, key: Option<&Selector>) -> Self {
        if let Some(key) = key {
            self.for_team = Some(Box::new(self.clone().select(key)));
        }
        self
    }

    /// For a team key file, which may belong to another configuration.
    pub(crate) fn select(mut self, key: &Selector) -> Self {
        self.for_team = None;
        self.module = None;

        let found = unit::find_state_config(Path::new(""), Some(PROVIDER))
            .ok()
            .flatten()
            .map(|path| canonical(&path));
        // `--config` would apply the configuration to the modules of every other one too.
        if self.config.is_none() && found != Some(canonical(&key.config)) {
            self = self.enter(parent(&key.config));
        }

        self.key = key.key.as_ref().map(ToString::to_string);
        if let Some(name) = &key.workspace {
            self.environment.insert(WORKSPACE.into(), name.clone());
        } else if key.varies {
            let here = self.here().to_owned();
            self = self.in_workspace(&here, workspace::DEFAULT);
        }

        // A location's files override `--var`, but would not do so as `--var-file`.
        self.variables
            .retain(|name, _| !key.overridden.contains(name));
        self.retain_exported(|name| key.overridden.iter().all(|other| other != name));
        for file in &key.var_files {
            self.var_files
                .push(Some(relative_to(&self.base, &canonical(file))));
        }
        self
    }

    /// For all states that have a key of `config`.
    pub(crate) fn covering(mut self, config: &Path, key: Option<&TeamKey<'_>>) -> Self {
        let directory = parent(config);
        let is_found = self.config.is_none();
        if is_found {
            let top = canonical(directory);
            let outside = key
                .into_iter()
                .flat_map(TeamKey::other_users)
                .map(parent)
                .filter(|user| !user.starts_with(&top))
                .map(|user| relative_to(&self.base, user));
            self.directories = vec![directory.to_owned()];
            self.directories.extend(outside);
        }

        // This user may not be able to decrypt the states that have other keys.
        let has_others = || self.directories.len() > 1 || unit::has_nested_config(directory);
        self.key_file = key
            .filter(|key| key.varies() || is_found && has_others())
            .map(|key| key.path().to_owned());
        self
    }

    /// For the states in these directories.
    pub(crate) fn searching(mut self, directories: &[PathBuf]) -> Self {
        self.directories = directories.to_vec();
        self
    }

    /// For the module beside `config`, where `tofu` has to run.
    pub(crate) fn beside(mut self, config: &Path) -> Self {
        if self.config.is_some() {
            self.config = Some(config.to_owned());
        }
        self.enter(parent(config))
    }

    /// For a message about one of several modules, or about its state in `workspace`.
    pub(crate) fn about(mut self, module: &Path, workspace: Option<&str>) -> Self {
        self.module = Some(module.to_owned());
        self.chdir = (module != Path::new(".")).then(|| module.to_owned());
        match workspace {
            Some(name) => self.in_workspace(module, name),
            None => self,
        }
    }

    /// For a workspace of `module`.
    pub(crate) fn in_workspace(mut self, module: &Path, name: &str) -> Self {
        // With a named configuration, commands stay in the working directory.
        let stays = self.config.is_some() && workspace::chosen(&self.base) != name;
        if stays || workspace::chosen(module) != name {
            self.environment.insert(WORKSPACE.into(), name.into());
        }
        self
    }

    /// For one of `count` commands. If there are several, each must leave the shell in its directory.
    /// A lone one gets no subshell, because fish has none.
    pub(crate) fn among(mut self, count: usize) -> Self {
        self.is_among_others |= count > 1;
        self
    }

    /// For a message that is printed before it is known whether others follow. It counts as alone.
    /// If its command changes the directory, later commands name theirs in full.
    pub(crate) fn streamed(mut self) -> Self {
        self.is_streamed = true;
        self
    }

    /// For a workspace that the user has to name.
    pub(crate) fn in_unknown_workspace(mut self) -> Self {
        self.is_workspace_unknown = true;
        self.environment.remove(WORKSPACE);
        self
    }

    /// The message for a finding. A command that needs a module's key runs in that module.
    pub(crate) fn describe(mut self, finding: &Finding) -> Message {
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

        self.complete_help(&finding.explain_with(self.entered.is_some(), in_shell))
    }

    /// Like [`Self::describe`], but suggests no `rekey` that could give `module` the wrong key.
    pub(crate) fn describe_in(
        self,
        finding: &Finding,
        providers: &KeyProviders<'_>,
        module: &Path,
    ) -> Message {
        let message = self.describe(finding);
        if let Finding::UnencryptedState(_) | Finding::PossiblyUnencryptedBackend(_) = finding
            && let Some(advice) = providers.advice_before_rekey(module)
        {
            return message.without_help().help(advice);
        }
        message
    }

    /// The variables that commands get from the environment.
    pub(crate) fn exported(&self) -> impl Iterator<Item = &str> {
        let keys = self.environment.keys().chain(&self.required);
        keys.filter_map(|key| variable_of(key))
    }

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

    fn here(&self) -> &Path {
        self.entered.as_ref().unwrap_or(&self.base)
    }

    /// Whether a command would find another configuration if it ran in `directory`.
    fn has_other_config(&self, directory: &Path) -> bool {
        self.config.is_none() && config_of(&self.base.join(directory)) != config_of(&self.base)
    }

    /// One of this command's paths, for a command that runs in `directory`.
    fn path_from(&self, directory: &Path, path: &Path) -> PathBuf {
        if directory == self.base {
            path.to_owned()
        } else {
            relative_to(directory, &identity(&self.base.join(path)))
        }
    }

    /// Completes each command that is in backquotes, or indented on a line of its own.
    pub(crate) fn complete(&self, text: &str) -> String {
        let advice = self.clone().among(count_commands(text));
        replace_commands(text, |plain| advice.command(plain))
    }

    /// Completes the commands in a message's advice. Its summary and causes only mention commands.
    pub(crate) fn complete_help(&self, message: &Message) -> Message {
        let count = message
            .advice()
            .iter()
            .map(|text| count_commands(text))
            .sum();
        let advice = self.clone().among(count);
        message.clone().map_advice(|text| advice.complete(text))
    }
}

/// The variable that an environment variable sets.
fn variable_of(key: &str) -> Option<&str> {
    key.strip_prefix(OWN_PREFIX).or(key.strip_prefix("TF_VAR_"))
}

fn config_of(directory: &Path) -> Option<PathBuf> {
    Some(identity(&unit::find_config(directory).ok()??))
}

/// Whether another command could not read the same contents from `path`.
fn is_pipe(path: &Path) -> bool {
    let streams = ["/dev/fd", "/dev/stdin", "/proc/self"];
    streams.iter().any(|stream| path.starts_with(stream))
        || path
            .metadata()
            .is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}
