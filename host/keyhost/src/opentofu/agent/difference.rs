//! Compares the inputs that select keyhost's key with those of a client.

use std::path::Path;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use keyhost_config::origin::Origin;
use keyhost_config::reference::Address;
use keyhost_secrets::message::{Message, message};

use crate::keys::cache::lock;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{self, Setting};
use crate::opentofu::unit::command_line::CommandLine;
use crate::opentofu::unit::environment::Environment;

/// A client learns whether its value equals a secret that `exec` hid from it. This delay after each
/// wrong value makes that a slower test of a passphrase than deriving the key.
const GUESS_DELAY: Duration = Duration::from_millis(500);

/// Held while a hidden secret is compared, so that parallel guesses wait too.
static GUESSING: Mutex<()> = Mutex::new(());

/// The inputs of keyhost and of one client.
pub(crate) struct Comparison<'a> {
    pub(crate) providers: &'a KeyProviders<'a>,
    pub(crate) own: &'a Environment,
    pub(crate) theirs: &'a Environment,
    /// The variables whose `TF_VAR_` value keyhost removes from its commands' environment.
    pub(crate) hidden: Vec<String>,
}

/// The module and the command, if the client is `tofu`.
type Tofu<'a> = Option<(&'a Path, &'a CommandLine)>;

impl<'a> Comparison<'a> {
    /// For a `tofu` that has the same environment as keyhost.
    pub(crate) fn within(providers: &'a KeyProviders<'a>, environment: &'a Environment) -> Self {
        Self {
            providers,
            own: environment,
            theirs: environment,
            hidden: Vec::new(),
        }
    }

    /// The differences that a plain `tofu apply` or `tofu plan` in `module` would have.
    pub(crate) fn with_usual_commands(&self, module: &Path, addresses: &[Address]) -> Vec<Message> {
        // A `tofu` that keyhost starts does not inherit `TF_CLI_ARGS…`.
        let both = self.theirs.iter().chain(self.own.iter()).collect();
        let mut each = ["apply", "plan"].into_iter().map(|name| {
            let command = CommandLine::new(vec![name.to_owned()], &both);
            self.differences(Some((module, &command)), addresses)
        });
        each.find(|it| !it.is_empty()).unwrap_or_default()
    }

    /// Describes each input of these providers that differs, with advice. No value is shown, because
    /// a passphrase need not be marked as sensitive.
    pub(crate) fn differences(&self, tofu: Tofu<'_>, addresses: &[Address]) -> Vec<Message> {
        let selection = selection::of(self.providers, addresses);
        let variables = (selection.variables.iter()).filter_map(|name| self.variable(tofu, name));
        let mut settings = selection.settings.iter();
        let setting = settings.find_map(|(address, setting)| self.setting(address, setting));
        variables.chain(setting).collect()
    }

    fn variable(&self, tofu: Tofu<'_>, name: &str) -> Option<Message> {
        let (config, variable) = (self.providers.config, format!("TF_VAR_{name}"));
        let own = config.variable_origin(name);
        let own = own.filter(|it| !matches!(it, Origin::Given(_)))?;
        let is_hidden = self.hidden.iter().any(|it| it == name);
        let guessing = is_hidden.then(|| lock(&GUESSING));
        let inherited = self.own.value(&variable);
        let value = self.their_value(&variable);
        let value = value.or(inherited.filter(|_| is_hidden));
        let theirs = match tofu {
            Some((_, command)) if let Some(doubt) = command.doubt() => {
                Origin::Unknown(format!("its command line, where {doubt}"))
            }
            Some((module, command)) => {
                let options = command.options();
                let options = Vec::from_iter(options.filter_map(|(name, it)| Some((name, it?))));
                config.conflicting_origin(name, Some(module), value, &options)?
            }
            None if value == inherited => return None,
            None => config.conflicting_origin(name, None, value, &[])?,
        };
        if guessing.is_some() {
            thread::sleep(GUESS_DELAY);
        }
        let verb = match theirs {
            Origin::Unknown(_) => "may have",
            _ => "has",
        };
        let theirs = match theirs == *own {
            true => format!("the {theirs} that a wrapper or Terragrunt set"),
            false => theirs.to_string(),
        };
        // Other users can see a command line.
        let option = match config.sensitive_variables().any(|it| it == name) {
            true => "--var-file".to_owned(),
            false => format!("--var {name}=VALUE"),
        };
        Some(message!(
            "keyhost has var.{name} from {own}, but tofu {verb} another value from {theirs}",
            help = "give keyhost the value that you mean, with `{option}` or `KEYHOST_VAR_{name}`",
            help = "that applies to every state of the command; to give each its own, use `var_files` in the `states` block"
        ))
    }

    fn setting(&self, address: &Address, setting: &Setting) -> Option<Message> {
        let own = effective(setting, |name| self.own.value(name));
        let theirs = effective(setting, |name| self.their_value(name));
        let (name, _) = theirs.or(own)?;
        (own.map(|it| it.1) != theirs.map(|it| it.1)).then(|| {
            message!(
                "{name} differs between keyhost's environment and tofu's",
                help = "set {} in {address}, or start keyhost with the same {name}",
                setting.advice
            )
        })
    }

    /// The client's value of an environment variable. A leased value that `exec` set is meant for
    /// the backend or the module, and not for the key.
    fn their_value(&self, name: &str) -> Option<&str> {
        match self.theirs.is_leased(name) {
            true => self.own.value(name),
            false => self.theirs.value(name),
        }
    }
}

/// The variable that a setting comes from, and its value.
pub(crate) fn effective<'a>(
    setting: &Setting,
    get: impl Fn(&str) -> Option<&'a str>,
) -> Option<(&'static str, &'a str)> {
    setting.variables.iter().find_map(|name| {
        // OpenBao's variable replaces Vault's even if it is empty.
        let newer = name
            .strip_prefix("VAULT_")
            .and_then(|it| get(&format!("BAO_{it}")));
        let value = get(name)?.trim_end_matches('/');
        (newer.is_none() && !value.is_empty()).then_some((*name, value))
    })
}
