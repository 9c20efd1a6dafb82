//! Compares the inputs that select keyhost's key with those of a client. The rules are in
//! `docs/reference/key-decisions.md`.
//!
//! A source that keyhost cannot read, such as a pipe, counts as another value. A difference that
//! `exec` itself caused, by removing a variable or with `--env`, does not count. The rules about
//! defaults, and about values that were given to keyhost alone, apply only to a variable that is
//! not secret, and that the module declares too.

use std::path::Path;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use keyhost_config::inputs::OWN_PREFIX;
use keyhost_config::module_values::declares;
use keyhost_config::origin::Origin;
use keyhost_config::reference::Address;
use keyhost_secrets::message::{Message, message};
use keyhost_secrets::shown_text::sanitize;

use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::selection::{self, SELECT_BY_STATE, Setting};
use crate::mutex::lock;
use crate::opentofu::state_resolution::command_line::CommandLine;
use crate::opentofu::state_resolution::download::Download;
use crate::opentofu::state_resolution::environment::Environment;
use crate::opentofu::state_resolution::standalone::is_terragrunt_unit;

/// A client learns whether its value equals a secret that `exec` hid from it. This delay after each
/// wrong value makes that a slower test of a passphrase than deriving the key.
const GUESS_DELAY: Duration = Duration::from_millis(500);

/// Held while a hidden secret is compared, so that parallel guesses wait too.
static GUESSING: Mutex<()> = Mutex::new(());

const RENAME: &str = "if the two variables are unrelated, rename keyhost's";

/// The inputs of keyhost and of one client.
pub(crate) struct Comparison<'a> {
    pub(crate) providers: &'a KeyProviders<'a>,
    pub(crate) own: &'a Environment,
    pub(crate) theirs: &'a Environment,
    /// The variables whose `TF_VAR_` value keyhost removes from its commands' environment.
    pub(crate) hidden: Vec<String>,
    /// Describes the backend location that the client works on, if that is known.
    pub(crate) location: Option<String>,
}

/// A `tofu` whose inputs are compared.
#[derive(Clone, Copy)]
pub(crate) struct Tofu<'a> {
    pub(crate) module: &'a Path,
    pub(crate) command: &'a CommandLine,
    /// Whether the user ran the command. Otherwise it stands for their usual one.
    pub(crate) is_typed: bool,
}

impl<'a> Tofu<'a> {
    /// A command that the user ran.
    pub(crate) fn typed(module: &'a Path, command: &'a CommandLine) -> Self {
        Self {
            module,
            command,
            is_typed: true,
        }
    }

    /// A [usual command](Comparison::usual_command).
    pub(crate) fn usual(module: &'a Path, command: &'a CommandLine) -> Self {
        Self {
            is_typed: false,
            ..Self::typed(module, command)
        }
    }

    /// How to give keyhost the right value of a variable, without turning off the comparison.
    pub(crate) fn advice(self, name: &str) -> String {
        // `TF_VAR_…` would override a unit's `inputs`, and so change the resources.
        let is_terragrunt =
            is_terragrunt_unit(self.module) || Download::containing(self.module).is_some();
        if is_terragrunt || !self.is_typed {
            return SELECT_BY_STATE.to_owned();
        }
        format!(
            "{SELECT_BY_STATE}, or start keyhost with `TF_VAR_{name}=VALUE` for one tofu command"
        )
    }
}

/// A variable that selects the key, is not secret, and belongs to the module too.
pub(crate) struct SharedVariable<'a> {
    tofu: Tofu<'a>,
    pub(crate) name: &'a str,
    own: &'a Origin,
    pub(crate) is_from_var_files: bool,
    location: Option<&'a str>,
    theirs: Origin,
    differs: bool,
}

impl SharedVariable<'_> {
    /// Whether the command shows the value with which the user plans.
    pub(crate) fn is_known(&self) -> bool {
        let command = self.tofu.command;
        // An argument that keyhost could not read may override the value that agrees.
        if matches!(self.own, Origin::Given(_)) && !self.differs && command.inexact().is_some() {
            return false;
        }

        let carries_variables = self.tofu.is_typed && command.evaluates_module();
        match self.theirs {
            Origin::Named(_) => true,
            Origin::ModuleDefault(_) => carries_variables,
            // The user's other commands may override `terraform.tfvars`.
            Origin::File(_) => carries_variables || command.has("var-file"),
            _ => false,
        }
    }

    /// Whether a rewrite has a value from the environment, and the module's own files have another.
    fn may_be_left_over(&self) -> bool {
        let is_exported = match self.own {
            Origin::Named(_) => true,
            Origin::Given(source) => source.starts_with(OWN_PREFIX),
            _ => false,
        };
        let is_contradicted = self.differs && matches!(self.theirs, Origin::File(_));
        !self.tofu.is_typed && is_exported && is_contradicted
    }

    /// A value that was given to keyhost alone wins, although `tofu`'s differs.
    pub(crate) fn given_value(&self) -> Option<Message> {
        let Self {
            tofu,
            name,
            own,
            theirs,
            ..
        } = self;
        let may_be_used = matches!(theirs, Origin::File(_))
            && tofu.command.stores_data()
            && !self.is_from_var_files;
        let is_contradicted = self.differs && (self.is_known() || may_be_used);
        if !matches!(own, Origin::Given(_)) || !is_contradicted {
            return self.unread_value();
        }

        let message = message!(
            "keyhost uses var.{name} from {own}, but tofu has another value from {theirs}"
        );
        if self.is_from_var_files {
            return Some(self.about_location(message));
        }
        Some(message.help(format!(
            "drop keyhost's value, and {}; {RENAME}",
            tofu.advice(name)
        )))
    }

    /// Adds the advice for a value that contradicts the location's `var_files`. The location may be
    /// the mistake, and correcting the value would then run the command on the wrong state.
    fn about_location(&self, message: Message) -> Message {
        const BY_WORKSPACE: &str = "if workspaces differ, select the key by `terraform.workspace`";

        match self.location {
            Some(location) if self.tofu.is_typed => message!(
                "the module is initialized for the state in {location}, so ",
                then = message,
                help = "if you meant another state, first run `keyhost exec -- tofu init -reconfigure` with its backend settings; only if you meant this one, give tofu its variables file instead; {BY_WORKSPACE}"
            ),
            _ => message.help(format!(
                "remove tofu's value, because the `var_files` set var.{} for each location; {BY_WORKSPACE}",
                self.name
            )),
        }
    }

    /// An argument that keyhost could not read may contradict a value that it alone was given.
    fn unread_value(&self) -> Option<Message> {
        let Self {
            tofu, name, own, ..
        } = self;
        let cause = tofu.command.inexact()?;
        if !matches!(own, Origin::Given(_)) || !tofu.command.stores_data() {
            return None;
        }

        Some(message!(
            "keyhost uses var.{name} from {own}, and cannot compare it, because {cause}",
            help = "give the module its own keyhost.hcl, with a literal in place of var.{name}; {RENAME}"
        ))
    }

    /// keyhost cannot check a value that was given to it alone.
    pub(crate) fn unchecked_value(&self) -> Option<Message> {
        let Self {
            tofu, name, own, ..
        } = self;
        if !matches!(own, Origin::Given(_))
            || self.is_from_var_files
            || self.is_known()
            || !tofu.command.stores_data()
        {
            return None;
        }

        if tofu.command.inexact().is_some() {
            return self.unread_value();
        }
        Some(message!(
            "keyhost uses var.{name} from {own}, and cannot see tofu's value",
            help = "drop keyhost's value, and {}; {RENAME}",
            tofu.advice(name)
        ))
    }

    /// keyhost cannot check its default.
    pub(crate) fn unchecked_default(&self) -> Option<Message> {
        self.unseen_default()
            .filter(|_| self.tofu.command.stores_data())
    }

    fn unseen_default(&self) -> Option<Message> {
        let Self { tofu, name, .. } = self;
        if *self.own != Origin::Default || self.is_known() {
            return None;
        }

        Some(message!(
            "keyhost has var.{name} from its default, and cannot see tofu's value",
            help = "{}; {RENAME}",
            tofu.advice(name)
        ))
    }
}

impl<'a> Comparison<'a> {
    /// For a `tofu` that has the same environment as keyhost.
    pub(crate) fn within(providers: &'a KeyProviders<'a>, environment: &'a Environment) -> Self {
        Self {
            providers,
            own: environment,
            theirs: environment,
            hidden: Vec::new(),
            location: None,
        }
    }

    /// A plain `tofu` command as the user would run it. A `tofu` that keyhost starts does not inherit
    /// `TF_CLI_ARGS…`.
    pub(crate) fn usual_command(&self, name: &str) -> CommandLine {
        let both = self.theirs.iter().chain(self.own.iter()).collect();
        CommandLine::new(vec![name.to_owned()], &both)
    }

    pub(crate) fn shared_variables<'b>(
        &'b self,
        tofu: Tofu<'b>,
        addresses: &[Address],
    ) -> Vec<SharedVariable<'b>> {
        let config = self.providers.config;
        let options = tofu.command.assignments();

        selection::plain_variables(self.providers, addresses)
            .into_iter()
            .filter(|name| declares(tofu.module, name))
            .filter_map(|name| {
                let value = self.their_value(&format!("TF_VAR_{name}"));
                let (theirs, differs) =
                    config.tofu_origin(name, Some(tofu.module), value, &options)?;
                Some(SharedVariable {
                    tofu,
                    name,
                    own: config.variable_origin(name)?,
                    is_from_var_files: config.is_set_by_location(name),
                    location: self.location.as_deref(),
                    theirs,
                    differs,
                })
            })
            .collect()
    }

    /// The shared variables that may select the master key of an opaque block, each with that block.
    pub(crate) fn opaque_variables<'b>(
        &'b self,
        tofu: Tofu<'b>,
        addresses: &[Address],
    ) -> Vec<(SharedVariable<'b>, Address)> {
        let blocks = &self.providers.blocks;
        let opaque = blocks.opaque_behind(addresses);

        self.shared_variables(tofu, &opaque)
            .into_iter()
            .filter_map(|variable| {
                let block = opaque
                    .iter()
                    .find(|block| blocks.visible_variables(block).contains(&variable.name))?;
                Some((variable, block.clone()))
            })
            .collect()
    }

    /// Why keyhost's value is likely to be wrong: `tofu` is known to have another, or it is a default
    /// or a leftover. A value that was given to keyhost alone has its own warning if `tofu`'s is known.
    pub(crate) fn suspicion(&self, variable: &SharedVariable<'_>) -> Option<Message> {
        let difference = || self.variable(Some(variable.tofu), variable.name);
        if variable.is_known() {
            difference()
        } else if variable.may_be_left_over() {
            difference().or_else(|| variable.given_value())
        } else {
            variable.unseen_default()
        }
    }

    /// Describes each input of these providers that differs. No value is shown, because a
    /// passphrase need not be marked as sensitive. For `tofu`, which can be asked, aliases are left out.
    pub(crate) fn differences(
        &self,
        tofu: Option<Tofu<'_>>,
        addresses: &[Address],
    ) -> Vec<Message> {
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

    fn variable(&self, tofu: Option<Tofu<'_>>, name: &str) -> Option<Message> {
        let own = self.providers.config.variable_origin(name)?;
        if matches!(own, Origin::Given(_)) {
            return None;
        }
        let theirs = self.other_source(tofu, name)?;

        let is_unknown = matches!(theirs, Origin::Unknown(_));
        let verb = if is_unknown { "may have" } else { "has" };
        let advice = match tofu {
            Some(tofu) if !is_unknown => tofu.advice(name),
            _ => SELECT_BY_STATE.to_owned(),
        };
        let theirs = if theirs == *own {
            format!("the {theirs} that a wrapper or Terragrunt set")
        } else {
            theirs.to_string()
        };

        Some(message!(
            "keyhost has var.{name} from {own}, but tofu {verb} another value from {theirs}",
            help = "{advice}",
            help = "{RENAME}"
        ))
    }

    /// Where the client gets a variable from, if its value may differ from keyhost's.
    fn other_source(&self, tofu: Option<Tofu<'_>>, name: &str) -> Option<Origin> {
        let config = self.providers.config;
        let variable = format!("TF_VAR_{name}");
        let is_hidden = self.hidden.iter().any(|hidden| hidden == name);
        let guessing = is_hidden.then(|| lock(&GUESSING));
        let inherited = self.own.value(&variable);
        let value = match self.their_value(&variable) {
            None if is_hidden => inherited,
            value => value,
        };

        let origin = match tofu {
            Some(tofu) if let Some(doubt) = tofu.command.doubt() => {
                Origin::Unknown(format!("its command line, where {doubt}"))
            }
            Some(tofu) => config.conflicting_origin(
                name,
                Some(tofu.module),
                value,
                &tofu.command.assignments(),
            )?,
            None if value == inherited => return None,
            None => config.conflicting_origin(name, None, value, &[])?,
        };
        if matches!(origin, Origin::Unknown(_))
            && tofu.is_some_and(|tofu| !declares(tofu.module, name))
        {
            return None;
        }

        if guessing.is_some() {
            thread::sleep(GUESS_DELAY);
        }
        Some(origin)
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
        let has_role = sets(selection::AWS_WEB_IDENTITY);
        let selects = |name: &str| match name {
            _ if has_role => name == "AWS_ROLE_ARN",
            "HOME" => true,
            _ => name.starts_with("AWS_") && endings.iter().any(|end| name.ends_with(end)),
        };

        let name = self
            .theirs
            .iter()
            .chain(self.own.iter())
            .filter_map(|(name, _)| name.into_string().ok())
            .filter(|name| selects(name))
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
