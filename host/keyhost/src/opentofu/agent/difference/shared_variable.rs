//! Reports a key variable whose value keyhost cannot simply compare with `tofu`'s.
//!
//! A *shared* variable selects the key, is not secret, and is declared by the module too. If
//! keyhost and `tofu` have different values for one, the state may get the wrong key.
//! [`Comparison::differences`] covers the plain case. This file covers two others:
//!
//! - keyhost's value is `Given` to keyhost alone, as by `keyhost --var env=prod`. It wins, although
//!   `tofu` may have `dev`.
//! - `tofu`'s value is not *known*: `tofu taint`, for example, usually gets no variables, so it
//!   does not show which value the user plans with.
//!
//! | keyhost's [`Origin`] | `tofu`'s value | Finding |
//! |---|---|---|
//! | `Given` | Differs | [`SharedVariable::contradicted_given_value`] |
//! | `Given` | Is not known | [`SharedVariable::unchecked_value`] |
//! | `Default` | Is not known | [`SharedVariable::unchecked_default`] |
//!
//! One variable can have several findings. `server::key_check` makes each a kind of *doubt*, with
//! its own rule for whether to allow the command, warn or refuse. [`Comparison::suspicion`] is a
//! further check, for keys that a state cannot confirm.

use keyhost_config::inputs::OWN_PREFIX;
use keyhost_config::module_values::declares;
use keyhost_config::origin::Origin;
use keyhost_config::reference::Address;
use keyhost_secrets::message::{Message, message};

use super::{Comparison, RENAME, Tofu};
use crate::keys::key_provider::selection;

pub(crate) struct SharedVariable<'a> {
    tofu: Tofu<'a>,
    pub(crate) name: &'a str,
    /// Where keyhost's value comes from.
    own: &'a Origin,
    /// Whether keyhost's value comes from the `var_files` that a `states` block declares for the
    /// backend location. Such a value is `Given` too.
    pub(crate) is_from_var_files: bool,
    /// Describes that location, if it is known.
    location: Option<&'a str>,
    /// Where `tofu`'s value comes from, going by the arguments that keyhost could read.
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

        let carries_variables = self.tofu.is_run_by_user && command.evaluates_module();
        match self.theirs {
            // The user has set `TF_VAR_…` or passed `-var`.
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

    /// Whether a command such as `rekey` has its value from `TF_VAR_…` or `KEYHOST_VAR_…`, and the
    /// module's files have another. It may still be exported from work on another environment.
    fn may_be_left_over(&self) -> bool {
        let is_exported = match self.own {
            Origin::Named(_) => true,
            Origin::Given(source) => source.starts_with(OWN_PREFIX),
            _ => false,
        };
        let differs_from_file = self.differs && matches!(self.theirs, Origin::File(_));
        !self.tofu.is_run_by_user && is_exported && differs_from_file
    }

    /// Whether `tofu` has another value than keyhost, and that value counts as evidence.
    fn is_contradicted(&self) -> bool {
        // Even if the value in `terraform.tfvars` is not known to be the user's, a command that
        // stores data may be using it. That weaker evidence is not held against `var_files`.
        let may_use_file = matches!(self.theirs, Origin::File(_))
            && self.tofu.command.stores_data()
            && !self.is_from_var_files;
        self.differs && (self.is_known() || may_use_file)
    }

    /// Reports a `Given` value that `tofu`'s value contradicts, or may contradict in an argument
    /// that keyhost could not read.
    pub(crate) fn contradicted_given_value(&self) -> Option<Message> {
        if !self.is_given() {
            return None;
        }
        if !self.is_contradicted() {
            return self.unreadable_arguments();
        }

        let name = self.name;
        let own = self.own;
        let theirs = &self.theirs;
        let message = message!(
            "keyhost uses var.{name} from {own}, but tofu has another value from {theirs}"
        );
        if self.is_from_var_files {
            return Some(self.with_location_advice(message));
        }
        Some(message.help(format!(
            "drop keyhost's value, and {}; {RENAME}",
            self.tofu.advice(name)
        )))
    }

    /// Adds the advice for a value that contradicts the location's `var_files`. The location may be
    /// the mistake, and correcting the value would then run the command on the wrong state.
    fn with_location_advice(&self, message: Message) -> Message {
        const BY_WORKSPACE: &str = "if workspaces differ, select the key by `terraform.workspace`";

        match self.location {
            Some(location) if self.tofu.is_run_by_user => message!(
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
        let command = self.tofu.command;
        let cause = command.why_inexact()?;
        if !command.stores_data() {
            return None;
        }

        let name = self.name;
        let own = self.own;
        Some(message!(
            "keyhost uses var.{name} from {own}, and cannot compare it, because {cause}",
            help = "give the module its own keyhost.hcl, with a literal in place of var.{name}; {RENAME}"
        ))
    }

    /// Reports that a command stores data with a `Given` value that keyhost cannot check. A
    /// location's `var_files` are exempt, because they belong to the state.
    pub(crate) fn unchecked_value(&self) -> Option<Message> {
        let Self {
            tofu, name, own, ..
        } = self;
        let needs_check = self.is_given() && !self.is_from_var_files && tofu.command.stores_data();
        if !needs_check || self.is_known() {
            return None;
        }

        // `contradicted_given_value` can return the same message, but another rule judges it.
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

impl Comparison<'_> {
    /// The shared variables behind these key providers, except those that keyhost has no value for.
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
    /// is known to have another, or it is a leftover or a default.
    pub(crate) fn suspicion(&self, variable: &SharedVariable<'_>) -> Option<Message> {
        // Unlike `variable.differs`, this counts an unreadable command line as a difference, and
        // leaves a `Given` value to `contradicted_given_value`.
        let difference = || self.variable_difference(Some(variable.tofu), variable.name);
        if variable.is_known() {
            difference()
        } else if variable.may_be_left_over() {
            difference().or_else(|| variable.contradicted_given_value())
        } else {
            variable.unseen_default()
        }
    }
}
