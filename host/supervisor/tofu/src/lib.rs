//! Runs OpenTofu with keys from `keyhost-keys`: finds each state and its configuration, generates
//! `TF_ENCRYPTION`, and responds to key requests. Start reading at the modules `request` and `rules`.
//!
//! **This crate is internal to keyhost.** Use `keyhost` to embed the host, `keyhost-compliance` to
//! test a component, and `keyhost-guest` to write one. Its API changes freely.

pub mod checkout;
pub mod defaults;
pub mod doctor;
pub mod findings;
pub mod fuzzing;
pub mod inventory;
pub mod state_files;
pub mod team_commands;

mod agent;
mod encryption;
mod rekey;
mod request;
mod rules;
mod runner;
mod safeguards;
mod server;
mod state_resolution;
mod status;
mod yaml;

pub use agent::invocation::{
    Invocation, Mode, calling_tofu, check_hidden_variables, command_session,
    only_manages_workspaces, prints_for_program, unlock_command,
};
pub use agent::journal::{Event, EventKind};
pub use agent::options::{releasing_terminal, reporting_after};
pub use agent::protocol::Callback;
pub use agent::secrets::remove_secrets;
pub use agent::{
    Agent, Options, Session, comparing_client, take_changed_lists, warn_about_config,
    warn_about_search,
};
pub use encryption::committed::{Form, standalone};
pub use encryption::{
    Access, Encryption, NOT_FOR_SHIM, as_recovery_drill, is_unencrypted, refusal, render_probe,
};
pub use inventory::root_modules::{find_modules, find_root_modules};
pub use rekey::Rekeyed;
pub use rekey::command::{Leftovers, RekeyCommand, RekeyOutcome};
pub use request::committed::BlockRequest;
pub use rules::unprotected::check_unprotected;
pub use runner::module::Module;
pub use runner::scratch::clean_up_before;
pub use safeguards::{bypass, diagnosis, guard};
pub use server::Server;
pub use server::callback::{parse_messages, resume_call};
pub use state_resolution::environment::{is_automated, set_leased};
pub use state_resolution::passed_over::advice_before_rekey;
pub use state_resolution::program;
pub use status::{
    Status, StatusDetails, TeamStatus, all_states_have_key_of, is_only_undecryptable, is_retired,
    needs_rekey,
};

/// Finds and loads the configuration of a state, for a command that has no agent.
pub mod unit {
    pub use crate::inventory::environments::environments;
    pub use crate::state_resolution::enclosing::{enclosing_config, has_enclosing_files};
    pub use crate::state_resolution::standalone::for_tofu::find_config_for_tofu;
    pub use crate::state_resolution::standalone::load::{
        check_printed_values, load_config, load_config_without_state, load_nested_config,
    };
    pub use crate::state_resolution::standalone::{
        find_config, find_state_config, has_nested_config, is_terragrunt_unit, nested_configs,
        refuse_unsearched_config, sign_of_named_config,
    };
}
