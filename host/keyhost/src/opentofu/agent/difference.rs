//! Compares the inputs that select keyhost's key with those of a client.

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use keyhost_config::module_values::declares;
use keyhost_config::origin::Origin;
use keyhost_config::reference::Address;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::shown_text::sanitize;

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

/// The reasons why keyhost's key may be another environment's, each with advice.
#[derive(Default, PartialEq)]
pub(crate) struct Doubts {
    /// `tofu` has other inputs.
    pub(crate) differences: Vec<Message>,
    /// Nothing shows which inputs `tofu` usually has.
    pub(crate) guesses: Vec<Message>,
    /// Whether a guess is a variable's default.
    pub(crate) has_default: bool,
    /// keyhost's inputs win, because the user chose them.
    pub(crate) overrides: Vec<Message>,
}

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

    /// Compares the inputs of a `tofu` in `module`, except for aliases. Without a `command`, those
    /// of a plain `tofu apply` or `tofu plan` count.
    pub(crate) fn doubts(
        &self,
        module: &Path,
        command: Option<&CommandLine>,
        addresses: &[Address],
    ) -> Doubts {
        // A `tofu` that keyhost starts does not inherit `TF_CLI_ARGS…`.
        let usual = |name: &str| {
            let both = self.theirs.iter().chain(self.own.iter()).collect();
            CommandLine::new(vec![name.to_owned()], &both)
        };
        let commands = match command {
            Some(own) => vec![own.clone()],
            None => vec![usual("apply"), usual("plan")],
        };
        let differences = commands
            .iter()
            .map(|command| self.differences(Some((module, command)), addresses))
            .find(|found| !found.is_empty())
            .unwrap_or_default();

        let carries_variables = command.is_some_and(CommandLine::evaluates_module);
        Doubts {
            differences,
            ..self.variable_doubts(module, &commands[0], addresses, carries_variables)
        }
    }

    /// The guesses and overrides among the variables that keyhost shares with `module`.
    /// `carries_variables` says that `command` has all the values that the user gives to `tofu`.
    fn variable_doubts(
        &self,
        module: &Path,
        command: &CommandLine,
        addresses: &[Address],
        carries_variables: bool,
    ) -> Doubts {
        let config = self.providers.config;
        let options = command.assignments();

        let mut doubts = Doubts::default();
        for name in shared_variables(self.providers, module, addresses) {
            let value = self.their_value(&format!("TF_VAR_{name}"));
            let theirs = config.tofu_origin(name, Some(module), value, &options);
            let Some((own, (theirs, differs))) = config.variable_origin(name).zip(theirs) else {
                continue;
            };

            let is_known = match theirs {
                Origin::ModuleDefault(_) => carries_variables,
                // The user's other commands may override `terraform.tfvars`.
                Origin::File(_) => carries_variables || command.has("var-file"),
                _ => matches!(theirs, Origin::Named(_)),
            };

            match own {
                Origin::Default if !is_known && command.stores_data() => {
                    doubts.has_default = true;
                    doubts.guesses.push(message!(
                        "keyhost has var.{name} from its default, and cannot see tofu's value",
                        help = "remove the default from keyhost's variable, and set it with `--var {name}=VALUE` or `KEYHOST_VAR_{name}`"
                    ));
                }
                Origin::Given(_)
                    if differs
                        && (is_known
                            || matches!(theirs, Origin::File(_)) && command.stores_data()) =>
                {
                    let help = if config.is_set_by_location(name) {
                        "`var_files` apply to every workspace, so correct them, or select the key by `terraform.workspace`"
                    } else {
                        "give both the same value"
                    };
                    let list = if is_known {
                        &mut doubts.overrides
                    } else {
                        &mut doubts.guesses
                    };
                    list.push(message!(
                        "keyhost uses var.{name} from {own}, but tofu has another value from {theirs}",
                        help = "{help}; if the values differ on purpose, rename keyhost's variable"
                    ));
                }
                _ => {}
            }
        }
        doubts
    }

    /// Describes each input of these providers that differs, with advice. No value is shown, because
    /// a passphrase need not be marked as sensitive. For `tofu`, which can be asked, aliases are left out.
    pub(crate) fn differences(&self, tofu: Tofu<'_>, addresses: &[Address]) -> Vec<Message> {
        let selection = selection::of(self.providers, addresses);
        let variables = selection
            .variables
            .iter()
            .filter_map(|name| self.variable(tofu, name));
        let setting = selection
            .settings
            .iter()
            .find_map(|(address, setting)| self.setting(address, setting));
        let account = match tofu {
            Some(_) => None,
            None => selection
                .aliases
                .iter()
                .find_map(|address| self.account(address)),
        };

        variables.chain(setting).chain(account).collect()
    }

    fn variable(&self, tofu: Tofu<'_>, name: &str) -> Option<Message> {
        let config = self.providers.config;
        let variable = format!("TF_VAR_{name}");
        let own = config
            .variable_origin(name)
            .filter(|origin| !matches!(origin, Origin::Given(_)))?;

        let is_hidden = self.hidden.iter().any(|hidden| hidden == name);
        let guessing = is_hidden.then(|| lock(&GUESSING));
        let inherited = self.own.value(&variable);
        let value = match self.their_value(&variable) {
            None if is_hidden => inherited,
            value => value,
        };
        let theirs = match tofu {
            Some((_, command)) if let Some(doubt) = command.doubt() => {
                Origin::Unknown(format!("its command line, where {doubt}"))
            }
            Some((module, command)) => {
                config.conflicting_origin(name, Some(module), value, &command.assignments())?
            }
            None if value == inherited => return None,
            None => config.conflicting_origin(name, None, value, &[])?,
        };

        let verb = match theirs {
            Origin::Unknown(_) if tofu.is_some_and(|(module, _)| !declares(module, name)) => {
                return None;
            }
            Origin::Unknown(_) => "may have",
            _ => "has",
        };
        if guessing.is_some() {
            thread::sleep(GUESS_DELAY);
        }

        let theirs = if theirs == *own {
            format!("the {theirs} that a wrapper or Terragrunt set")
        } else {
            theirs.to_string()
        };
        // Other users can see a command line.
        let option = if config
            .sensitive_variables()
            .any(|sensitive| sensitive == name)
        {
            "--var-file".to_owned()
        } else {
            format!("--var {name}=VALUE")
        };
        Some(message!(
            "keyhost has var.{name} from {own}, but tofu {verb} another value from {theirs}",
            help = "give keyhost the same value, with `{option}` or `KEYHOST_VAR_{name}`",
            help = "that applies to every state of the command; to keep environments apart, use a key per directory or `terraform.workspace`"
        ))
    }

    fn setting(&self, address: &Address, setting: &Setting) -> Option<Message> {
        let own = effective(setting, |name| self.own.value(name));
        let theirs = effective(setting, |name| self.their_value(name));
        let (name, _) = theirs.or(own)?;
        if own.map(|(_, value)| value) == theirs.map(|(_, value)| value) {
            return None;
        }

        Some(message!(
            "{name} differs between keyhost's environment and tofu's",
            help = "set {} in {address}, or start keyhost with the same {name}",
            setting.advice
        ))
    }

    /// Names an environment variable through which an alias may name another key for the client.
    pub(crate) fn account(&self, address: &Address) -> Option<Message> {
        let sets = |name| self.providers.config.has_value(address, name);
        let mut endings = vec!["_FILE", "_URL", "_URL_KMS"];
        if !sets("region") {
            endings.push("_REGION");
        }
        if !sets("profile") {
            endings.extend(["_ARN", "_KEY", "_KEY_ID", "_PROFILE", "_URI"]);
        }
        let selects =
            |name: &str| name.starts_with("AWS_") && endings.iter().any(|end| name.ends_with(end));

        let name = self
            .theirs
            .iter()
            .chain(self.own.iter())
            .filter_map(|(name, _)| name.into_string().ok())
            .filter(|name| selects(name) || name == "HOME")
            .filter(|name| {
                self.their_value(name).unwrap_or("") != self.own.value(name).unwrap_or("")
            })
            .min()?;

        Some(message!(
            "{} differs between keyhost's environment and tofu's",
            sanitize(&name),
            help = "set `kms_key_id` in {address} to the key's ARN"
        ))
    }

    /// The client's value of an environment variable. A leased value that `exec` set is meant for
    /// the backend or the module, and not for the key.
    fn their_value(&self, name: &str) -> Option<&str> {
        if self.theirs.is_leased(name) {
            self.own.value(name)
        } else {
            self.theirs.value(name)
        }
    }
}

/// A shared variable that selects the key of one state.
pub(crate) struct VariableUse {
    pub(crate) name: String,
    pub(crate) location: String,
    /// The module, and the workspace if that selects the key too.
    pub(crate) scope: (PathBuf, Option<String>),
    /// Whether the module's default, if it has one, differs from keyhost's value.
    pub(crate) has_other_default: Option<bool>,
    /// Whether `var_files` that are meant for this workspace set it.
    pub(crate) is_declared: bool,
    pub(crate) changes_key: bool,
}

impl VariableUse {
    /// Whether one value may serve two environments, and changes the key of either.
    pub(crate) fn conflicts_with(&self, other: &Self) -> bool {
        let defaults = self.has_other_default.zip(other.has_other_default);
        self.name == other.name
            && self.location != other.location
            && (self.scope == other.scope || defaults.is_some_and(|(own, other)| own != other))
            && (self.changes_key || other.changes_key)
            && !(self.is_declared && other.is_declared)
    }
}

/// The variables that select these providers' keys, are not secret, and belong to the module too.
pub(crate) fn shared_variables<'a>(
    providers: &KeyProviders<'a>,
    module: &Path,
    addresses: &[Address],
) -> Vec<&'a str> {
    let mut names = selection::plain_variables(providers, addresses);
    names.retain(|name| declares(module, name));
    names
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
            .and_then(|suffix| get(&format!("BAO_{suffix}")));
        let value = get(name)?.trim_end_matches('/');
        (newer.is_none() && !value.is_empty()).then_some((*name, value))
    })
}
