//! The gate that every write passes: the seven rules of `docs/reference/rules.md`.
//!
//! `tofu`, `rekey` and `keyhost state` each describe what they are about to do as a [`Write`], and
//! submit it to [`admit`]. That runs one ordered list, [`CHECKS`], and returns the [`Permit`] without
//! which there is no key for writing.
//!
//! A row of that list has a rule, the [`Moment`] at which it is checked, and a function whose
//! [type](Check) says which writes it concerns. To add a check, write that function in the rule's module,
//! add its row, and give it a section in the transcript `gate.md`, which tries each way to write.
//!
//! | Rule | Stated in | Applied by |
//! |---|---|---|
//! | 1. A module uses only its own methods | [`keyhost_keys::decision`] | [`own_methods`], [`plaintext`], [`committed_blocks`], [`unprotected`], [`direct_outputs`] |
//! | 2. Only `rekey` changes who can read a state | [`readers`] | The same, with [`module_block`] |
//! | 3. A state gets a key only if it is surely right | [`key_check`] | The same, with [`destination`], [`plan_location`] and [`unprotected`] |
//! | 4. A checkout that lacks a removal does not write | [`keyhost_team::branch`] | [`key_check`], [`branches`], [`confirmation`] |
//! | 5. A team key lists its states | [`super::state_resolution::state_list`] | [`listed_states`] |
//! | 6. A check that could not check fails | [`super::findings`] | `status`, `doctor`, `rekey` and `team retire` |
//! | 7. keyhost stops before a loss | [`losses`] | The same, with [`only_copy`] and [`uncommitted`] |

pub(super) mod file_command;
pub(super) mod key_check;
pub(super) mod plan_location;
pub(super) mod unprotected;
pub(super) mod write;

mod branches;
mod committed_blocks;
mod confirmation;
mod destination;
mod direct_outputs;
mod key_request;
mod listed_states;
mod losses;
mod module_block;
mod moment;
mod only_copy;
mod own_methods;
mod plaintext;
mod readers;
mod uncommitted;

use keyhost_keys::error::{Error, Result, UnitError};
use keyhost_keys::permit::Permit;
use keyhost_secrets::message::Rule::{
    ListedStates, Losses, OwnMethods, Readers, Removals, RightKey,
};
use keyhost_secrets::message::{Message, Rule};

use Check::{All, File, Rekey, Tofu};
use key_check::{given_secrets, rekey, state_file, tofu_command};
use moment::Moment::{
    self, BeforeWrite, Early, Every, FirstCall, Read, Replace, Start, UsersStart,
};
use write::{Destination, RekeyedState, StateFile, Write};

pub(crate) use key_request::KeyRequest;

/// A function that may refuse a write, by the [destinations](Destination) that it concerns.
#[derive(Clone, Copy)]
enum Check {
    All(fn(&Write<'_>) -> Result<()>),
    Tofu(fn(&KeyRequest<'_>) -> Result<()>),
    Rekey(fn(&Write<'_>, &RekeyedState<'_>) -> Result<()>),
    File(fn(&Write<'_>, &StateFile<'_>) -> Result<()>),
}

/// The order decides which refusal the user sees.
#[rustfmt::skip]
const CHECKS: &[(Rule, Moment, Check)] = &[
    // Every other check assumes that the configuration is the destination's own.
    (RightKey,     Early,       Tofu(destination::check_command)),
    (RightKey,     Start,       File(destination::check_file)),

    (OwnMethods,   BeforeWrite, All(own_methods::check_override)),
    (OwnMethods,   Every,       Tofu(plaintext::check)),
    (OwnMethods,   Every,       Tofu(own_methods::check_dependency)),
    (OwnMethods,   Start,       Tofu(own_methods::check_backend)),
    (OwnMethods,   Early,       Tofu(committed_blocks::check)),
    (OwnMethods,   UsersStart,  Tofu(direct_outputs::check_request)),

    // These precede rule 3, which may prompt or run `tofu`.
    (Losses,       UsersStart,  Tofu(losses::check_lock)),
    (Losses,       UsersStart,  Tofu(losses::check_filled_workspace)),
    (Losses,       UsersStart,  Tofu(losses::check_source)),
    (Losses,       UsersStart,  Tofu(losses::check_unsaved_state)),
    (Losses,       UsersStart,  Tofu(losses::check_truncated_state)),
    (Losses,       Start,       File(losses::check_backend_settings)),
    (Losses,       Read,        Rekey(uncommitted::check_generation)),

    (Removals,     BeforeWrite, Tofu(branches::check_plaintext)),
    (Removals,     Read,        Tofu(branches::check_waiting)),
    (Removals,     Read,        Rekey(branches::check_rekey)),
    (Removals,     Read,        File(branches::check_file)),

    (RightKey,     BeforeWrite, Tofu(unprotected::check_named_config)),
    (RightKey,     FirstCall,   Tofu(tofu_command::check_hidden_values)),
    (RightKey,     Every,       All(given_secrets::check)),
    // This also has the rest of rule 4.
    (RightKey,     Start,       Tofu(tofu_command::check_key)),
    (RightKey,     Read,        Rekey(rekey::check_key)),
    (RightKey,     Read,        File(state_file::check_key)),

    // The readers include the module's own block.
    (Readers,      Start,       All(module_block::check)),
    (Readers,      Read,        All(readers::check_decryption)),
    (Readers,      Read,        All(readers::check_dropped_member)),
    (Readers,      Read,        Tofu(readers::check_change)),
    (Readers,      Replace,     All(readers::confirm_added)),

    // These prompt or run `tofu`, and any reason to doubt the key has better advice.
    (Losses,       UsersStart,  Tofu(losses::check_new_passphrase)),
    (Losses,       Replace,     File(only_copy::confirm_encrypt_only)),
    (Losses,       Replace,     File(only_copy::confirm_files_passphrase)),
    (Losses,       Replace,     Rekey(only_copy::confirm_rekeys_passphrase)),

    // A saved plan is compared with the readers that rule 2 has accepted.
    (RightKey,     Every,       Tofu(plan_location::check_saved_plan)),

    // These may add a line, so no refusal can follow them.
    (ListedStates, UsersStart,  Tofu(listed_states::list_location)),
    (ListedStates, Replace,     Rekey(listed_states::list_rekeyed)),
];

/// Applies the rules to a write.
pub(crate) fn admit<'a>(write: &Write<'a>) -> Result<Permit<'a>> {
    check(write)?;
    if let Destination::Tofu(request) = write.destination {
        confirmation::note_read(request);
    }

    #[expect(clippy::disallowed_methods, reason = "this is the gate")]
    Ok(Permit::grant(write.providers))
}

/// Like [`admit`], for a caller that needs no key yet.
pub(crate) fn check(write: &Write<'_>) -> Result<()> {
    // OpenTofu's versions can parse one command line differently, and every reading must pass.
    if let Destination::Tofu(request) = write.destination
        && let Some(run) = request.run.other_reading()
    {
        let other = KeyRequest::new(request.agent, &run, request.call, request.stored);
        return run_checks(&[write, &Write::of_tofu(&other)]);
    }
    run_checks(&[write])
}

fn run_checks(readings: &[&Write<'_>]) -> Result<()> {
    for (rule, moment, check) in CHECKS {
        for write in readings {
            if moment.applies_to(write) {
                check.run(write).map_err(|error| with_rule(error, *rule))?;
            }
        }
    }
    Ok(())
}

impl Check {
    fn run(self, write: &Write<'_>) -> Result<()> {
        match (self, write.destination) {
            (All(check), _) => check(write),
            (Tofu(check), Destination::Tofu(request)) => check(request),
            (Rekey(check), Destination::Rekey(state)) => check(write, state),
            (File(check), Destination::File(file)) => check(write, file),
            (Tofu(_) | Rekey(_) | File(_), _) => Ok(()),
        }
    }
}

/// Gives an error from [`refuse`] the rule of its check. Any other error either has its own rule, or
/// is no refusal, as when a key service is down.
fn with_rule(error: Error, rule: Rule) -> Error {
    match error {
        Error::Unit(UnitError::DifferentInputs(message)) => {
            UnitError::DifferentInputs(message.under(rule)).into()
        }
        other => other,
    }
}

fn refuse(message: Message) -> Result<()> {
    Err(UnitError::DifferentInputs(message).into())
}
