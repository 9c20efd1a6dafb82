//! Builders that aim a [`CommandContext`] at the module, workspace or team key file of one message.
//!
//! For example, `keyhost status` covers many modules. For a message about the workspace `live` of
//! `app`, [`CommandContext::about`] gives `TF_WORKSPACE=live keyhost exec -- tofu -chdir=app …`.
//!
//! | Builder | Adds to the suggested commands |
//! |---|---|
//! | `about` | `-chdir` for `tofu`, a `cd` for a command that needs the module's configuration, and the workspace |
//! | `beside` | A `cd` for every command, which wins over those of `about` |
//! | `covering`, `searching` | The directories of `rekey` and `status` |
//! | `for_key_file`, `for_state` | Whatever selects a team key file, for every command |
//! | `with_team_key_file` | The same, for `team` commands only |
//!
//! Relative paths start in `base`, the working directory, and are adjusted only when printed.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use keyhost_config::lookup::relative_to;
use keyhost_config::paths::canonical;
use keyhost_config::workspace;
use keyhost_tofu::team_commands::{Selector, TeamKey, key_selector};
use keyhost_tofu::{Module, unit};

use super::CommandContext;
use super::options::WORKSPACE;
use crate::cli::team::PROVIDER;
use crate::operands::parent;

/// The configuration that a `team` command finds in the working directory. `status` asks for each state.
static TEAM_CONFIG_HERE: LazyLock<Option<PathBuf>> = LazyLock::new(|| {
    let found = unit::find_state_config(Path::new(""), Some(PROVIDER));
    Some(canonical(&found.ok()??))
});

impl CommandContext {
    /// Whether `--config` or `KEYHOST_CONFIG` gives the configuration's path. Otherwise keyhost searches for
    /// it, so reaching another one takes a `cd`.
    fn is_config_named(&self) -> bool {
        self.global.config.is_some()
    }

    /// Like [`Self::for_key_file`], for the key file of a state, if one is configured.
    pub(crate) fn for_state(self, module: &Module<'_>, workspace: &str) -> Self {
        match key_selector(module, workspace) {
            Some(key) => self.for_key_file(&key),
            None => self,
        }
    }

    /// Like [`Self::for_key_file`], but leaves all commands other than `team` as they are. It
    /// copies the advice, so a later builder does not change the options of `team` commands.
    pub(crate) fn with_team_key_file(mut self, key: Option<&Selector>) -> Self {
        if let Some(key) = key {
            self.for_team = Some(Box::new(self.clone().for_key_file(key)));
        }
        self
    }

    /// Aims all commands at one *key file*, in which a team keeps its secret. `key` holds what
    /// chooses that file: the configuration, `--key`, the workspace and the variables. Apply this
    /// builder last, because another could change the directory or workspace that it has chosen.
    pub(crate) fn for_key_file(mut self, key: &Selector) -> Self {
        // These two could send `team` commands to another key file.
        self.for_team = None;
        self.module = None;

        // The key file may belong to another configuration than a `team` command would find here.
        // `--config` would apply that one to every module, so change the directory instead.
        if !self.is_config_named() && *TEAM_CONFIG_HERE != Some(canonical(&key.config)) {
            self = self.enter(parent(&key.config));
        }

        self.options.key = key.key.as_ref().map(ToString::to_string);
        if let Some(name) = &key.workspace {
            self.environment
                .values
                .insert(WORKSPACE.into(), name.clone());
        } else if key.varies {
            // A selector omits the default workspace. The user may have selected another one,
            // which could choose another key file.
            let here = self.run_directory().to_owned();
            self = self.in_workspace(&here, workspace::DEFAULT);
        }

        // A `states` block can declare `var_files` for a state, and they override the user's own
        // values. A `team` command gets them as `--var-file`, which has no such precedence. So drop
        // the values that they override.
        self.global
            .variables
            .retain(|name, _| !key.overridden.contains(name));
        self.environment
            .retain_exported(|name| key.overridden.iter().all(|other| other != name));
        for file in &key.var_files {
            // `None` would stand for a pipe, which cannot be read again.
            let path = relative_to(&self.base, &canonical(file));
            self.global.var_files.push(Some(path));
        }
        self
    }

    /// Makes `rekey` and `status` cover every state that `config`, or its team `key`, encrypts.
    pub(crate) fn covering(mut self, config: &Path, key: Option<&TeamKey<'_>>) -> Self {
        let directory = parent(config);

        // A configuration that is found by searching covers the modules below its directory.
        // Configurations elsewhere in the repository may share its key file.
        let is_found = !self.is_config_named();
        if is_found {
            let top = canonical(directory);
            let sharing_directories = key
                .into_iter()
                .flat_map(TeamKey::other_users)
                .map(parent)
                .filter(|other| !other.starts_with(&top))
                .map(|other| relative_to(&self.base, other));
            self.options.directories = vec![directory.to_owned()];
            self.options.directories.extend(sharing_directories);
        }

        // Some of these states may have another key file, which this user may be unable to unlock.
        // That happens if variables or the workspace choose the file, or if the directories hold
        // further configurations. `--key-file` leaves those states out.
        let has_other_configs = || {
            is_found && (self.options.directories.len() > 1 || unit::has_nested_config(directory))
        };
        self.options.key_file = key
            .filter(|key| key.varies() || has_other_configs())
            .map(|key| key.path().to_owned());
        self
    }

    /// Makes `rekey` and `status` search these directories.
    pub(crate) fn searching(mut self, directories: &[PathBuf]) -> Self {
        self.options.directories = directories.to_vec();
        self
    }

    /// Makes commands `cd` into the module beside `config`, where `tofu` has to run. `config` also
    /// replaces a named configuration.
    pub(crate) fn beside(mut self, config: &Path) -> Self {
        if self.is_config_named() {
            self.global.config = Some(config.to_owned());
        }
        self.enter(parent(config))
    }

    /// Aims commands at one of several modules, or at its state in `workspace`. `tofu` gets
    /// `-chdir`. Commands such as `team` `cd` into `module`, if it has another configuration.
    pub(crate) fn about(mut self, module: &Path, workspace: Option<&str>) -> Self {
        self.module = Some(module.to_owned());
        self.options.chdir = (module != Path::new(".")).then(|| module.to_owned());
        match workspace {
            Some(name) => self.in_workspace(module, name),
            None => self,
        }
    }

    /// Sets `TF_WORKSPACE`, or changes nothing if `name` is already the workspace of `module`.
    pub(crate) fn in_workspace(mut self, module: &Path, name: &str) -> Self {
        // With a named configuration, commands stay in the working directory, so the workspace that
        // is selected there counts too.
        let differs_here = self.is_config_named() && workspace::chosen(&self.base) != name;
        if differs_here || workspace::chosen(module) != name {
            self.environment
                .values
                .insert(WORKSPACE.into(), name.into());
        }
        self
    }

    /// The running command's advice with the `TF_WORKSPACE` of this one, if that is another.
    pub(crate) fn with_only_workspace(&self) -> Option<Self> {
        let name = self.environment.values.get(WORKSPACE)?;
        let mut advice = super::current();
        let earlier = advice
            .environment
            .values
            .insert(WORKSPACE.into(), name.clone());
        (earlier.as_ref() != Some(name)).then_some(advice)
    }

    /// Leaves `TF_WORKSPACE` for the user to fill in, as after a script that used several.
    pub(crate) fn in_unknown_workspace(mut self) -> Self {
        self.environment.is_workspace_unknown = true;
        self.environment.values.remove(WORKSPACE);
        self
    }
}
