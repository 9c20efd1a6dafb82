//! Setup that commands share: the configuration, the cache and the log.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, LazyLock};

use anyhow::Context;
use clap::ValueEnum;
use keyhost::Callbacks;
use keyhost::agent::{Client, Options};
use keyhost::defaults;
use keyhost::key_provider::KeyProviders;
use keyhost::storage;
use keyhost::team::Unlocked;
use keyhost::tofu::Encryption;
use keyhost::unit;
use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::relative;
use keyhost_config::paths::canonical;
use keyhost_config::reference::Address;
use keyhost_config::source::{ConfigError, Source};
use keyhost_config::syntax::Syntax;
use keyhost_config::{Config, workspace};
use keyhost_sandbox::component::Request;
use keyhost_sandbox::component::cache::Cache;
use keyhost_sandbox::engine::Engine;
use keyhost_sandbox::plugins::component::Component;
use keyhost_secrets::message::{Message, message};
use keyhost_storage::Storage;
use serde_json::{Map, Value};

use crate::cli::values::variable;
use crate::cli::{Global, Search};
use crate::stderr::{self, StderrLog};
use crate::{advice, files};

/// The unlocked team keys. All configurations in this process share them, so that the user unlocks
/// each team key only once.
static UNLOCKED: LazyLock<Unlocked> = LazyLock::new(Unlocked::default);

impl Global {
    /// These options, for a command that needs another configuration than the nearest.
    pub(crate) fn searching(&self, search: Search) -> Self {
        Self {
            search,
            ..self.clone()
        }
    }

    /// The path of the configuration.
    pub(crate) fn config_path(&self) -> PathBuf {
        self.find_config(Path::new(""))
            .unwrap_or_else(|_| defaults::CONFIG.into())
    }

    /// The path of the configuration for `directory`: the named configuration, or else the result
    /// of the [`Search`].
    fn find_config(&self, directory: &Path) -> keyhost::Result<PathBuf> {
        if let Some(path) = self.named_config().or(self.found_config.clone()) {
            return Ok(path);
        }

        let found = match &self.search {
            Search::Nearest => unit::find_config(directory),
            Search::States => unit::find_state_config(directory, None),
            Search::Provider(address) => unit::find_state_config(directory, Some(address)),
        }?;
        if let Some(path) = found {
            return Ok(path);
        }

        unit::refuse_unsearched_config(directory)?;
        let json = directory.join(defaults::CONFIG).with_extension("json");
        let help = if json.exists() {
            format!("pass --config {} or set KEYHOST_CONFIG", json.display())
        } else if let Some(lost) = lost_config(&directory.join(defaults::CONFIG)) {
            return Err(ConfigError::from(lost).into());
        } else {
            "run keyhost in its directory or, to encrypt new states, run `keyhost team init` with the members' public keys".to_owned()
        };
        Err(ConfigError::from(message!("cannot find {}", defaults::CONFIG).help(help)).into())
    }

    /// These options, with the configuration in which `tofu`'s request for `address` is looked up.
    pub(crate) fn for_tofu(&self, address: &Address) -> anyhow::Result<Self> {
        let mut global = self.clone();
        let exported = self.exported_from.as_deref();
        if self.config.is_none() && (exported.is_some() || self.named_config().is_none()) {
            global.found_config = unit::find_config_for_tofu(exported, address, &self.inputs()?)
                .map_err(unwrap_config_error)?;
        }
        Ok(global)
    }

    /// The selected workspace. If `--config` or `KEYHOST_CONFIG` names a module directory, this is
    /// that directory's workspace. Otherwise it is the working directory's or, if that is the
    /// default workspace, that of the named file's directory.
    pub(crate) fn workspace(&self) -> String {
        match self.named_config() {
            Some(path) if path.is_dir() => workspace::chosen(&path),
            Some(path) if workspace::chosen(Path::new("")) == workspace::DEFAULT => {
                workspace::chosen(files::parent(&path))
            }
            _ => workspace::chosen(Path::new("")),
        }
    }

    /// Passes the configuration, cache, log and colour options to a child keyhost. Variables are
    /// not passed.
    pub(crate) fn forward_options(&self, command: &mut Command) {
        if let Some(config) = &self.config {
            command.arg("--config").arg(config);
        }
        if let Some(directory) = &self.cache_dir {
            command.arg("--cache-dir").arg(directory);
        }

        let level = self
            .log
            .to_possible_value()
            .map_or_else(String::new, |level| level.get_name().to_owned());
        command.arg("--log").arg(level);
        command.arg("--color").arg(self.color.to_string());

        advice::pass_on(command);
    }

    /// Loads the configuration with its variables, and prints its warnings.
    pub(crate) fn load_config(&self) -> anyhow::Result<Config> {
        self.load_config_with(None)
    }

    /// Like [`Self::load_config`], with the variables that another process has read.
    pub(crate) fn load_config_with(
        &self,
        read: Option<Map<String, Value>>,
    ) -> anyhow::Result<Config> {
        let inputs = Inputs {
            read,
            ..self.inputs()?
        };
        self.load_config_by(&inputs, |path, is_found| {
            unit::load_config(path, is_found, &inputs, &self.workspace())
        })
    }

    /// The configuration for the state that the parent process, `tofu`, works on.
    pub(crate) fn load_config_for_tofu(&self) -> anyhow::Result<Config> {
        let inputs = self.inputs()?;
        self.load_config_by(&inputs, |path, is_found| {
            unit::load_config_for_tofu(path, is_found, &inputs)
        })
    }

    /// Loads the configuration for a command that touches no state. The `var_files` that the
    /// `states` block declares for the module's current backend location are not applied.
    pub(crate) fn load_config_without_state(&self) -> anyhow::Result<Config> {
        let inputs = self.inputs()?;
        self.load_config_by(&inputs, |path, is_found| {
            unit::load_config_without_state(path, is_found, &inputs, &self.workspace())
        })
    }

    /// Like [`Self::load_config_without_state`], but uses none of the standard streams.
    pub(crate) fn load_config_silently(&self) -> Option<Config> {
        let path = self.find_config(Path::new("")).ok()?;
        if files::is_standard_stream(&path) {
            return None;
        }

        let is_found = self.named_config().is_none();
        let inputs = self.inputs().ok()?;
        unit::load_config_without_state(&path, is_found, &inputs, &self.workspace()).ok()
    }

    /// Like [`Self::load_config_without_state`], for a subdirectory's configuration, which need not
    /// declare the `--var` variables.
    #[cfg(feature = "oci")]
    pub(crate) fn load_nested_config(&self) -> anyhow::Result<Config> {
        let inputs = self.inputs()?;
        self.load_config_by(&inputs, |path, _| {
            unit::load_nested_config(path, &inputs, &self.workspace())
        })
    }

    /// The variables and `TF_ENCRYPTION`, from the environment and the command line.
    pub(crate) fn inputs(&self) -> anyhow::Result<Inputs> {
        Ok(Inputs {
            files: self.var_file.clone(),
            values: self
                .var
                .iter()
                .map(|text| variable(text))
                .collect::<Result<_, _>>()?,
            ..Inputs::from_environment(std::env::vars_os())?
        })
    }

    /// Loads the configuration and prints its warnings. `load` receives the path, and whether the
    /// path was found by searching. A configuration on standard input is parsed without `load`.
    fn load_config_by(
        &self,
        inputs: &Inputs,
        load: impl FnOnce(&Path, bool) -> keyhost::Result<Config>,
    ) -> anyhow::Result<Config> {
        let path = self
            .find_config(Path::new(""))
            .map_err(unwrap_config_error)?;
        let config = if files::is_standard_stream(&path) {
            Self::parse_config(&path, inputs)?
        } else {
            load(&path, self.named_config().is_none()).map_err(unwrap_config_error)?
        };

        advice::add_config(&config, &self.var);
        for warning in config.warnings() {
            stderr::warning(&Message::parse(warning));
        }
        Ok(config)
    }

    fn parse_config(path: &Path, inputs: &Inputs) -> anyhow::Result<Config> {
        let text = files::read(path)?;
        let text = std::str::from_utf8(&text).context("the configuration is not UTF-8")?;
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);

        let syntax = if text.trim_start().starts_with('{') {
            Syntax::Json
        } else {
            Syntax::Hcl
        };
        let source = Source::new(files::name(path), text.to_owned());
        Ok(Config::parse(source, syntax, Path::new(""), inputs)?)
    }

    /// The key providers. Under `keyhost exec`, they get their keys from its agent.
    pub(crate) fn key_providers<'a>(&self, config: &'a Config) -> KeyProviders<'a> {
        KeyProviders::new(config, self.cache(), self.log_sink())
            .with_recovery_identity(self.recovery_identity.clone())
            .allow_retired(self.allow_retired)
            .with_unlocked(UNLOCKED.clone())
            .naming_team_blocks()
            .with_agent(self.agent_client())
            .with_callbacks(Arc::new(Terminal))
    }

    /// Sends a request to the agent of `keyhost exec`, or runs `local` if no agent serves this
    /// process.
    pub(crate) fn via_agent_or_locally<T>(
        &self,
        request: impl FnOnce(&Client) -> keyhost::error::Result<Option<T>>,
        local: impl FnOnce(&Config, KeyProviders<'_>) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        if let Some(agent) = self.agent_client()
            && let Some(response) = request(&agent)?
        {
            return Ok(response);
        }

        let config = self.load_config()?;
        local(&config, self.key_providers(&config))
    }

    /// A client for the agent of the enclosing `keyhost exec`. `None` if there is no agent, or if
    /// this command's options could select different keys.
    pub(crate) fn agent_client(&self) -> Option<Client> {
        let client = Client::from_environment(&self.config_path())?;
        if !self.can_use_enclosing_agent() {
            return None;
        }
        Some(client.workspace(&self.workspace()).comparing_inputs(true))
    }

    /// Whether this command may use the keys of an enclosing `keyhost exec`, because none of its
    /// options could select different keys.
    pub(crate) fn can_use_enclosing_agent(&self) -> bool {
        self.var.is_empty()
            && self.recovery_identity.is_none()
            && !self.allow_retired
            && unit::has_enclosing_files(&self.var_file)
    }

    /// The options for an agent, with the configuration that applies to the working directory or,
    /// if that lookup fails, to `directory`.
    pub(crate) fn agent_options(&self, directory: &Path) -> anyhow::Result<Options> {
        self.agent_options_with(directory, self.inputs()?)
            .map_err(unwrap_config_error)
    }

    /// Like [`Self::agent_options`], with other inputs.
    pub(crate) fn agent_options_with(
        &self,
        directory: &Path,
        inputs: Inputs,
    ) -> keyhost::Result<Options> {
        let path = self
            .find_config(Path::new(""))
            .or_else(|_| self.find_config(directory))?;
        if let Some(identity) = &self.recovery_identity {
            identity.load()?;
        }

        let options = Options::new(path, inputs).lookup(self.named_config().is_none());
        Ok(self.with_providers(options))
    }

    /// Sets up an agent's key providers with this command's cache, log, terminal and decryption
    /// options.
    pub(crate) fn with_providers(&self, options: Options) -> Options {
        let directory = self.cache_dir.clone();
        let log = self.log_sink();
        let identity = self.recovery_identity.clone();
        let allows_retired = self.allow_retired;
        let variables = self.var.clone();

        options
            .callbacks(Arc::new(Terminal))
            .providers(move |config| {
                advice::add_config(config, &variables);
                KeyProviders::new(config, cache(directory.clone()), log.clone())
                    .with_recovery_identity(identity.clone())
                    .allow_retired(allows_retired)
                    .with_unlocked(UNLOCKED.clone())
                    .naming_team_blocks()
            })
    }

    /// A `TF_ENCRYPTION` generator whose output makes `tofu` call this executable.
    pub(crate) fn tofu_encryption(&self) -> anyhow::Result<Encryption> {
        Ok(Encryption::new(self.program()?))
    }

    /// The command line that runs this executable with the same `--var-file` options. Its paths are
    /// absolute, so it works in any directory.
    pub(crate) fn program(&self) -> anyhow::Result<Vec<String>> {
        let program = std::env::current_exe().context("keyhost cannot find its own executable")?;
        let mut words = vec![utf8(&program)?];
        for file in &self.var_file {
            words.extend(["--var-file".to_owned(), utf8(&std::path::absolute(file)?)?]);
        }
        Ok(words)
    }

    /// Loads a component for inspection.
    pub(crate) fn load_component(
        &self,
        name: &str,
        request: &Request<'_>,
    ) -> anyhow::Result<Component> {
        let engine = Engine::new()?;
        let cache = self.cache();
        let log = self.log_sink();
        Ok(Component::load(&engine, &cache, name, request, log)?)
    }

    /// The store for tokens and components' values. It is opened on first use.
    pub(crate) fn storage(&self, config: &Config) -> anyhow::Result<Arc<dyn Storage>> {
        Ok(storage::configured(config)?)
    }

    pub(crate) fn log_sink(&self) -> Arc<StderrLog> {
        Arc::new(StderrLog::new(self.log))
    }

    /// The compile cache, in `--cache-dir` or the default directory.
    pub(crate) fn cache(&self) -> Cache {
        cache(self.cache_dir.clone())
    }
}

/// The error for a missing `config`, if its team key file is still there or further up in its
/// repository. A new key would not decrypt the states.
pub(crate) fn lost_config(config: &Path) -> Option<Message> {
    let lost = missing_configs(config)
        .into_iter()
        .find(|path| path.with_extension("team").exists())?;

    Some(message!(
        "{} exists, but {} is missing",
        files::shown(&lost.with_extension("team")),
        files::shown(&lost),
        help = "restore it from Git, or run `keyhost team init` in its directory with the members' public keys, which keeps the key file"
    ))
}

/// The missing files with the name of `config`, in its directory and further up in its repository.
pub(crate) fn missing_configs(config: &Path) -> Vec<PathBuf> {
    let Some(name) = config.file_name() else {
        return Vec::new();
    };

    let directory = canonical(files::parent(config));
    let levels = directory
        .ancestors()
        .position(|parent| parent.join(".git").exists());
    directory
        .ancestors()
        .take(levels.unwrap_or(0) + 1)
        .map(|parent| relative(&parent.join(name)))
        .filter(|path| !path.exists())
        .collect()
}

/// Converts an error to `anyhow`. A [`ConfigError`] is unwrapped first, because it then gets a more
/// specific `help:` line.
pub(crate) fn unwrap_config_error(error: keyhost::Error) -> anyhow::Error {
    match error {
        keyhost::Error::Config(error) => error.into(),
        error => error.into(),
    }
}

fn cache(directory: Option<PathBuf>) -> Cache {
    let cache = match directory.or_else(defaults::cache) {
        Some(directory) => Cache::new(directory, Box::new(stderr::warning_once)),
        None => Cache::none(),
    };
    cache.announcing(|name| {
        stderr::on_terminal(&format!(
            "compiling the component \"{name}\" for its first use"
        ))
    })
}

struct Terminal;

impl Callbacks for Terminal {
    fn warn(&self, message: &str) {
        stderr::warning(&Message::parse(message));
    }

    fn warn_message(&self, warning: &Message) {
        stderr::warning(warning);
    }

    fn announce_wait(&self, message: &str) {
        stderr::on_terminal(message);
    }

    fn can_prompt(&self) -> bool {
        io::stdin().is_terminal()
    }
}

/// Converts a path to a string for use in HCL. Fails if the path is not UTF-8.
pub(crate) fn utf8(path: &Path) -> anyhow::Result<String> {
    path.to_str()
        .map(str::to_owned)
        .with_context(|| format!("the path {} is not UTF-8", files::shown(path)))
}
