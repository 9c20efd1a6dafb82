//! Turns the global options into what commands need: the configuration, the cache and the log.
//!
//! [`lookup`] finds the configuration's path, and [`keys`] sets up its key providers.
//!
//! One file can evaluate differently for each state, because its `states` block can give a backend
//! location its own `var_files`, and those may select another key. So a command picks its loader by
//! the state that it works on:
//!
//! - [`Global::load_config`] for the state of the working directory. This is the usual choice.
//! - [`Global::load_config_without_state`] if it touches no state, like most `team` commands.

mod keys;
mod lookup;
mod passphrase;

use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use clap::ValueEnum;
use keyhost_call::installation::quickest_start;
use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_keys::storage;
use keyhost_providers::callbacks::{Callbacks, Confirmation, NewPassphrase};
use keyhost_sandbox::component::Request;
use keyhost_sandbox::component::cache::{Cache, announcing};
use keyhost_sandbox::engine::Engine;
use keyhost_sandbox::plugins::component::Component;
use keyhost_secrets::message::Message;
use keyhost_secrets::terminal;
use keyhost_storage::Storage;
use keyhost_tofu::{Encryption, checkout, defaults, unit};
use parking_lot::Mutex;
use serde_json::{Map, Value};

use crate::cli::Global;
use crate::cli::values::variable;
use crate::error::{Context, Error, Result};
use crate::stderr::{self, StderrLog};
use crate::{advice, files};

pub(crate) use lookup::{lost_config, missing_configs};

impl Global {
    /// Loads the configuration with its variables, and prints its warnings.
    pub(crate) fn load_config(&self) -> Result<Config> {
        self.load_config_with(None)
    }

    /// Like [`Self::load_config`], for the lease supervisor. `read` has the variables that its
    /// parent, `exec`, has read already.
    pub(crate) fn load_config_with(&self, read: Option<Map<String, Value>>) -> Result<Config> {
        let inputs = Inputs {
            read,
            ..self.inputs()?
        };
        self.load_config_by(&inputs, |path, is_found| {
            unit::load_config(path, is_found, &inputs, &self.workspace())
        })
    }

    /// Loads the configuration for a command that touches no state. The `var_files` that the
    /// `states` block declares for the module's current backend location are not applied.
    pub(crate) fn load_config_without_state(&self) -> Result<Config> {
        let inputs = self.inputs()?;
        self.load_config_by(&inputs, |path, is_found| {
            unit::load_config_without_state(path, is_found, &inputs, &self.workspace())
        })
    }

    /// Like [`Self::load_config_without_state`], for a caller such as shell completion, which must
    /// neither print anything nor read standard input.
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
    pub(crate) fn load_nested_config(&self) -> Result<Config> {
        let inputs = self.inputs()?;
        self.load_config_by(&inputs, |path, _| {
            unit::load_nested_config(path, &inputs, &self.workspace())
        })
    }

    /// The variables and `TF_ENCRYPTION`, from the environment and the command line.
    pub(crate) fn inputs(&self) -> Result<Inputs> {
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

    /// Finds the configuration, loads it with `load`, and prints its warnings.
    ///
    /// `load` receives the path and `is_found`, which says that the user did not name the file. A
    /// found file is evaluated as if in its own directory, and the `states` blocks of the module's
    /// other parents apply too. A configuration on standard input is parsed without `load`.
    fn load_config_by(
        &self,
        inputs: &Inputs,
        load: impl FnOnce(&Path, bool) -> keyhost_keys::error::Result<Config>,
    ) -> Result<Config> {
        let path = self
            .find_config(Path::new(""))
            .map_err(unwrap_config_error)?;
        let config = if files::is_standard_stream(&path) {
            Self::parse_standard_input(&path, inputs)?
        } else {
            load(&path, self.named_config().is_none()).map_err(unwrap_config_error)?
        };

        // Suggested commands may repeat only the values that the configuration shows to be public.
        advice::add_config(&config, &self.var);
        for warning in config.warnings() {
            stderr::warning(warning);
        }
        Ok(config)
    }

    /// Standard input has no file extension, so the first character decides between JSON and HCL.
    fn parse_standard_input(path: &Path, inputs: &Inputs) -> Result<Config> {
        let text = files::read(path)?;
        let text = std::str::from_utf8(&text).context("the configuration is not UTF-8")?;
        let text = text.trim_prefix('\u{feff}');

        let syntax = if text.trim_start().starts_with('{') {
            Syntax::Json
        } else {
            Syntax::Hcl
        };
        let source = Source::new(files::name(path), text.to_owned());
        Ok(Config::parse(source, syntax, Path::new(""), inputs)?)
    }

    /// Passes the configuration, cache, log and colour options to the lease supervisor, a child
    /// keyhost. It gets the variables on its standard input instead.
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
            .map_or_default(|level| level.get_name().to_owned());
        command.arg("--log").arg(level);
        command.arg("--color").arg(self.color.to_string());

        advice::pass_on(command);
    }

    /// A `TF_ENCRYPTION` generator whose output makes `tofu` call this executable, through
    /// `keyhost-call` if that is installed.
    pub(crate) fn tofu_encryption(&self) -> Result<Encryption> {
        let program = quickest_start(&own_executable()?);
        Ok(Encryption::new(self.command_line(&program)?))
    }

    /// The command line with which saved settings make `tofu` run this executable.
    pub(crate) fn program(&self) -> Result<Vec<String>> {
        self.command_line(&own_executable()?)
    }

    /// `program` with this command's `--var-file` options. Their paths are absolute, so it works in
    /// any directory.
    fn command_line(&self, program: &Path) -> Result<Vec<String>> {
        let mut words = vec![utf8(program)?];
        for file in &self.var_file {
            words.extend(["--var-file".to_owned(), utf8(&std::path::absolute(file)?)?]);
        }
        Ok(words)
    }

    /// Loads a component for inspection.
    pub(crate) fn load_component(&self, name: &str, request: &Request<'_>) -> Result<Component> {
        let engine = Engine::new()?;
        let cache = self.cache();
        let log = self.log_sink();
        Ok(Component::load(&engine, &cache, name, request, log)?)
    }

    /// The store for tokens and components' values. It is opened on first use.
    pub(crate) fn storage(&self, config: &Config) -> Result<Arc<dyn Storage>> {
        Ok(storage::configured(config)?)
    }

    pub(crate) fn log_sink(&self) -> Arc<StderrLog> {
        Arc::new(StderrLog::new(self.log).with_service_entries(self.logs_service_entries))
    }

    /// The files on disk, for the checks.
    pub(crate) fn working_directory(&self) -> checkout::Source {
        checkout::Source::working_directory(self.cache_dir.clone().or_else(defaults::cache))
    }

    /// The compile cache, in `--cache-dir` or the default directory.
    pub(crate) fn cache(&self) -> Cache {
        cache(self.cache_dir.clone())
    }
}

/// Converts an error of the library. A `ConfigError` is unwrapped first, because it then gets a more
/// specific `help:` line.
pub(crate) fn unwrap_config_error(error: keyhost_keys::error::Error) -> Error {
    match error {
        keyhost_keys::error::Error::Config(error) => error.into(),
        error => error.into(),
    }
}

fn cache(directory: Option<PathBuf>) -> Cache {
    let cache = match directory.or_else(defaults::cache) {
        Some(directory) => Cache::new(directory, Box::new(stderr::warning_once)),
        None => Cache::none(),
    };
    announcing(cache, |name| {
        stderr::on_terminal(&format!(
            "compiling the component \"{name}\" for its first use"
        ))
    })
}

/// Shows the library's warnings on standard error, and tells it whether it can prompt.
struct TerminalCallbacks {
    allows_new_readers: bool,
    allows_new_passphrase: bool,
}

impl Callbacks for TerminalCallbacks {
    fn warn(&self, message: &str) {
        stderr::warning(&Message::new(message));
    }

    fn warn_message(&self, warning: &Message) {
        stderr::warning(warning);
    }

    fn announce_change(&self, message: &str) {
        stderr::prominent_note(&format!("note: {message}"));
    }

    fn announce_wait(&self, message: &str) {
        stderr::on_terminal(message);
    }

    fn confirm_new_readers(&self, added: &[String]) -> bool {
        // A rekey works on several states at once, which usually gain the same readers.
        static REPLIES: Mutex<BTreeMap<String, bool>> = Mutex::new(BTreeMap::new());

        if self.allows_new_readers || !stderr::is_interactive() {
            return self.allows_new_readers;
        }
        let mut replies = REPLIES.lock();
        added.iter().all(|reader| {
            *replies.entry(reader.clone()).or_insert_with(|| {
                let question = format!("Give access to the {reader}?");
                terminal::interact(|| stderr::confirm(&question)).unwrap_or(false)
            })
        })
    }

    fn confirm_passphrase(&self, new: &NewPassphrase) -> Confirmation {
        if self.allows_new_passphrase {
            return Confirmation::Accepted;
        }
        passphrase::confirm(new)
    }

    fn can_prompt(&self) -> bool {
        io::stdin().is_terminal()
    }
}

fn own_executable() -> Result<PathBuf> {
    std::env::current_exe().context("keyhost cannot find its own executable")
}

/// Converts a path to a string for use in HCL. Fails if the path is not UTF-8.
pub(crate) fn utf8(path: &Path) -> Result<String> {
    path.to_str()
        .map(str::to_owned)
        .with_context(|| format!("the path {} is not UTF-8", files::shown(path)))
}
