//! Finds the inputs in which keyhost and a client of its agent disagree about the key.
//!
//! keyhost and `tofu` get their variables and environment separately. If `var.env` selects the key
//! file and defaults to `dev`, `tofu apply -var env=prod` would encrypt production's state with the
//! development key. This file describes such findings. `server::key_check` decides which of them
//! warn or refuse, by the tables in `docs/reference/key-decisions.md`.
//!
//! "Own" is keyhost's side, and "theirs" the client's. Each side's value has an [`Origin`]:
//!
//! - `Given`: meant for keyhost alone, as with `--var`, `KEYHOST_VAR_…`, a location's `var_files`,
//!   or the variable's own `command` or `file`.
//! - `Named`: `TF_VAR_…`, or `tofu`'s `-var`.
//! - `File`: `terraform.tfvars`, `*.auto.tfvars`, or `tofu`'s `-var-file`.
//! - `Default` and `ModuleDefault`: the default in `keyhost.hcl`, or in the module.
//! - `Unknown`: a source that keyhost cannot read, such as a pipe. It counts as another value.
//!
//! [`Comparison::differences`] reports the inputs that disagree. It leaves out `Given` values, and
//! what `exec` itself changed by hiding a variable or with `--env`. [`SharedVariable`] has the
//! weaker findings, about `Given` values and about values of `tofu` that keyhost cannot see.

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
    /// Whether the user ran the command. If not, keyhost itself works on the state, as in `rekey`,
    /// and the command stands for the one that the user usually runs.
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

/// A variable that selects the key, is not secret, and belongs to the module too. Its methods
/// return a message in these cases, and otherwise `None`:
///
/// | keyhost's origin | `tofu`'s value | Method |
/// |---|---|---|
/// | `Given` | Differs | [`Self::given_value`] |
/// | `Given` | Is not [known](Self::is_known) | [`Self::unchecked_value`] |
/// | `Default` | Is not known | [`Self::unchecked_default`] |
pub(crate) struct SharedVariable<'a> {
    tofu: Tofu<'a>,
    pub(crate) name: &'a str,
    own: &'a Origin,
    /// Whether keyhost's value comes from the `var_files` that a `states` block declares.
    pub(crate) is_from_var_files: bool,
    location: Option<&'a str>,
    theirs: Origin,
    differs: bool,
}

impl SharedVariable<'_> {
    /// Whether `theirs` is the value with which the user plans. A command such as `taint` is rarely
    /// given any variables, so the value that it ends up with shows nothing.
    pub(crate) fn is_known(&self) -> bool {
        let command = self.tofu.command;
        // An argument that keyhost could not read may override the value that agrees.
        if self.is_given() && !self.differs && command.why_inexact().is_some() {
            return false;
        }

        let carries_variables = self.tofu.is_typed && command.evaluates_module();
        match self.theirs {
            Origin::Named(_) => true,
            Origin::ModuleDefault(_) => carries_variables,
            // The user's other commands may override `terraform.tfvars`. A command that has
            // `-var-file` does carry the user's choice of files.
            Origin::File(_) => carries_variables || command.has("var-file"),
            _ => false,
        }
    }

    fn is_given(&self) -> bool {
        matches!(self.own, Origin::Given(_))
    }

    /// Whether a command such as `rekey` has its value from the environment, and the module's own
    /// files have another. The variable may still be exported from work on another environment.
    fn may_be_left_over(&self) -> bool {
        let is_exported = match self.own {
            Origin::Named(_) => true,
            Origin::Given(source) => source.starts_with(OWN_PREFIX),
            _ => false,
        };
        let is_contradicted = self.differs && matches!(self.theirs, Origin::File(_));
        !self.tofu.is_typed && is_exported && is_contradicted
    }

    /// Reports a value that was given to keyhost alone and wins, although `tofu`'s differs, or may
    /// differ in an argument that keyhost could not read.
    pub(crate) fn given_value(&self) -> Option<Message> {
        let Self {
            tofu,
            name,
            own,
            theirs,
            ..
        } = self;
        if !self.is_given() {
            return None;
        }

        // Even if the value in `terraform.tfvars` is not known to be the user's, it may be.
        let may_use_file = matches!(theirs, Origin::File(_))
            && tofu.command.stores_data()
            && !self.is_from_var_files;
        let is_contradicted = self.differs && (self.is_known() || may_use_file);
        if !is_contradicted {
            return self.unreadable_arguments();
        }

        let message = message!(
            "keyhost uses var.{name} from {own}, but tofu has another value from {theirs}"
        );
        if self.is_from_var_files {
            return Some(self.with_location_advice(message));
        }
        Some(message.help(format!(
            "drop keyhost's value, and {}; {RENAME}",
            tofu.advice(name)
        )))
    }

    /// Adds the advice for a value that contradicts the location's `var_files`. The location may be
    /// the mistake, and correcting the value would then run the command on the wrong state.
    fn with_location_advice(&self, message: Message) -> Message {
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

    /// Reports that a `Given` value cannot be compared, if the command stores data and keyhost may
    /// have misread its arguments, as with shell syntax in `TF_CLI_ARGS`.
    fn unreadable_arguments(&self) -> Option<Message> {
        let Self {
            tofu, name, own, ..
        } = self;
        let cause = tofu.command.why_inexact()?;
        if !tofu.command.stores_data() {
            return None;
        }

        Some(message!(
            "keyhost uses var.{name} from {own}, and cannot compare it, because {cause}",
            help = "give the module its own keyhost.hcl, with a literal in place of var.{name}; {RENAME}"
        ))
    }

    /// Reports that a command stores data with a value that was given to keyhost alone, and that
    /// keyhost cannot check. A location's `var_files` are exempt, because they belong to the state.
    pub(crate) fn unchecked_value(&self) -> Option<Message> {
        let Self {
            tofu, name, own, ..
        } = self;
        if !self.is_given()
            || self.is_from_var_files
            || self.is_known()
            || !tofu.command.stores_data()
        {
            return None;
        }

        if tofu.command.why_inexact().is_some() {
            return self.unreadable_arguments();
        }
        Some(message!(
            "keyhost uses var.{name} from {own}, and cannot see tofu's value",
            help = "drop keyhost's value, and {}; {RENAME}",
            tofu.advice(name)
        ))
    }

    /// Like [`Self::unseen_default`], but only for a command that stores data.
    pub(crate) fn unchecked_default(&self) -> Option<Message> {
        self.unseen_default()
            .filter(|_| self.tofu.command.stores_data())
    }

    /// Reports that keyhost uses its default, and cannot see whether `tofu` has the same value.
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

    /// The shared variables that may select the master key of an *opaque* block, each with that
    /// block. Such a block, like an `external` program, may decrypt a state whichever master key it
    /// names, so the state cannot confirm these variables.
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

    /// Why keyhost's value for one of the [`Self::opaque_variables`] is likely to be wrong: `tofu`
    /// is known to have another, or it is a leftover or a default. If `tofu`'s value is known, a
    /// `Given` value is left to [`SharedVariable::given_value`].
    pub(crate) fn suspicion(&self, variable: &SharedVariable<'_>) -> Option<Message> {
        let difference = || self.variable_difference(Some(variable.tofu), variable.name);
        if variable.is_known() {
            difference()
        } else if variable.may_be_left_over() {
            difference().or_else(|| variable.given_value())
        } else {
            variable.unseen_default()
        }
    }

    /// Describes each input of these providers that differs. `tofu` is `None` if the client is
    /// another keyhost command. No value is shown, because a passphrase need not be marked as
    /// sensitive.
    pub(crate) fn differences(
        &self,
        tofu: Option<Tofu<'_>>,
        addresses: &[Address],
    ) -> Vec<Message> {
        let selection = selection::of(self.providers, addresses);
        let variables = selection
            .variables
            .iter()
            .filter_map(|name| self.variable_difference(tofu, name));
        let setting = selection
            .settings
            .iter()
            .find_map(|(address, setting)| self.setting_difference(address, setting));
        // `runner::alias` asks a `tofu` which key an AWS alias names. For any other client, the
        // environment is the only evidence.
        let account = match tofu {
            Some(_) => None,
            None => selection
                .aliases
                .iter()
                .find_map(|address| self.account(address)),
        };

        variables.chain(setting).chain(account).collect()
    }

    fn variable_difference(&self, tofu: Option<Tofu<'_>>, name: &str) -> Option<Message> {
        let own = self.providers.config.variable_origin(name)?;
        if matches!(own, Origin::Given(_)) {
            return None;
        }
        let theirs = self.throttled_conflict(tofu, name)?;

        let is_unknown = matches!(theirs, Origin::Unknown(_));
        let verb = if is_unknown { "may have" } else { "has" };
        let advice = match tofu {
            Some(tofu) if !is_unknown => tofu.advice(name),
            _ => SELECT_BY_STATE.to_owned(),
        };
        // Two values of the same `TF_VAR_…` differ only if a program in between has changed it.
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

    /// Like [`Self::conflicting_origin`], and waits after a wrong guess of a hidden secret.
    fn throttled_conflict(&self, tofu: Option<Tofu<'_>>, name: &str) -> Option<Origin> {
        if !self.is_hidden(name) {
            return self.conflicting_origin(tofu, name);
        }

        let _guessing = lock(&GUESSING);
        let origin = self.conflicting_origin(tofu, name)?;
        thread::sleep(GUESS_DELAY);
        Some(origin)
    }

    fn is_hidden(&self, name: &str) -> bool {
        self.hidden.iter().any(|hidden| hidden == name)
    }

    /// Where the client gets a variable from, if its value may differ from keyhost's.
    fn conflicting_origin(&self, tofu: Option<Tofu<'_>>, name: &str) -> Option<Origin> {
        let config = self.providers.config;
        let variable = format!("TF_VAR_{name}");
        let own_value = self.own.value(&variable);
        let value = match self.their_value(&variable) {
            // The client lacks the variable only because `exec` removed it.
            None if self.is_hidden(name) => own_value,
            value => value,
        };

        let Some(tofu) = tofu else {
            if value == own_value {
                return None;
            }
            return config.conflicting_origin(name, None, value, &[]);
        };

        // An argument that keyhost does not understand could set any variable.
        let origin = if let Some(doubt) = tofu.command.why_unclear() {
            Origin::Unknown(format!("its command line, where {doubt}"))
        } else {
            let options = tofu.command.assignments();
            config.conflicting_origin(name, Some(tofu.module), value, &options)?
        };

        // An unreadable source cannot set a variable that the module does not declare.
        if matches!(origin, Origin::Unknown(_)) && !declares(tofu.module, name) {
            return None;
        }
        Some(origin)
    }

    /// Compares a setting that a provider takes from the environment, such as its server's address.
    fn setting_difference(&self, address: &Address, setting: &Setting) -> Option<Message> {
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

    /// Reports an environment variable that differs, and through which the AWS alias of the block
    /// at `address` may name another key for the client. An alias belongs to one account and
    /// region.
    pub(crate) fn account(&self, address: &Address) -> Option<Message> {
        let sets = |name| self.providers.config.has_value(address, name);

        // The endings of the `AWS_…` variables that choose the SDK's files and endpoints, and,
        // unless the block chooses them itself, its region and credentials.
        let mut endings = vec!["_FILE", "_URL", "_URL_KMS"];
        if !sets("region") {
            endings.push("_REGION");
        }
        if !sets("profile") {
            endings.extend(["_ARN", "_KEY", "_KEY_ID", "_PROFILE", "_URI"]);
        }

        let has_role = sets(selection::AWS_WEB_IDENTITY);
        let selects = |name: &str| match name {
            // With a web identity, only the role selects the account.
            _ if has_role => name == "AWS_ROLE_ARN",
            // The SDK reads its profiles from `~/.aws`.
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

    /// The client's value of an environment variable. A *leased* value, which `exec --env` set, is
    /// meant for the backend or the module and not for the key, so it counts as keyhost's value.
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
