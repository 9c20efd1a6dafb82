//! The public modules whose items come from several layers.

/// The agent behind `keyhost exec`. It reads each secret once and derives each key once, for a
/// command and all of its descendants.
///
/// An [`Agent`](agent::Agent) holds the configurations and their keys, a [`Server`](agent::Server)
/// serves the agent on a Unix socket, and a [`Client`](agent::Client) sends requests there.
/// [`crate::tofu`] connects OpenTofu to the agent.
pub mod agent {
    pub use crate::opentofu::agent::journal::{Event, EventKind};
    pub use crate::opentofu::agent::secrets::remove_secrets;
    pub use crate::opentofu::agent::{Agent, Client, Options, Session};
    pub use crate::opentofu::server::Server;
    pub use crate::opentofu::state_resolution::enclosing::SOCKET_VARIABLE;
    #[doc(hidden)]
    pub use crate::opentofu::state_resolution::environment::set_leased;
}

/// Runs OpenTofu with keys from an [agent].
///
/// [`Encryption`](tofu::Encryption) generates a `TF_ENCRYPTION` that makes `tofu` start your
/// program for each key, and [`Callback`](tofu::Callback) responds to those calls:
///
/// ```no_run
#[doc = include_str!("../../examples/custom_provider.rs")]
/// ```
pub mod tofu {
    pub use crate::error::rekey::RekeyError;
    pub use crate::error::tofu::TofuError;
    pub use crate::keys::migration::{Migration, OtherMethod};
    #[doc(hidden)]
    pub use crate::keys::team::versions::MemberVersion;
    pub use crate::opentofu::agent::invocation::{Invocation, Mode};
    pub use crate::opentofu::agent::protocol::Callback;
    pub use crate::opentofu::encryption::committed::{Form, standalone};
    pub use crate::opentofu::encryption::{Access, Encryption, is_unencrypted, refusal};
    #[doc(hidden)]
    pub use crate::opentofu::fuzzing;
    pub use crate::opentofu::inventory::root_modules::{find_modules, find_root_modules};
    pub use crate::opentofu::rekey::Rekeyed;
    #[doc(hidden)]
    pub use crate::opentofu::request::committed::{BlockRequest, Data};
    #[doc(hidden)]
    pub use crate::opentofu::rules::key_check::own_command::check_state_file;
    #[doc(hidden)]
    pub use crate::opentofu::rules::unprotected::check_unprotected;
    pub use crate::opentofu::runner::module::Module;
    #[doc(hidden)]
    pub use crate::opentofu::runner::scratch::clean_up_before;
    #[doc(hidden)]
    pub use crate::opentofu::safeguards::{bypass, leftovers};
    pub use crate::opentofu::safeguards::{diagnosis, guard};
    #[doc(hidden)]
    pub use crate::opentofu::state_resolution::passed_over::advice_before_rekey;
    #[doc(hidden)]
    pub use crate::opentofu::state_resolution::program;
    pub use crate::opentofu::status::{Status, TeamStatus};
}

/// Determines which states exist, and which configuration protects each of them.
///
/// The commands share this logic, so the readers of a state do not depend on how `tofu` was
/// started. Any ambiguity is a [`UnitError`](unit::UnitError).
pub mod unit {
    pub use crate::error::unit::UnitError;
    #[doc(hidden)]
    pub use crate::git::{is_git_unavailable, is_listed_by_git};
    #[doc(hidden)]
    pub use crate::opentofu::inventory::environments::{Evaluated, environments};
    #[doc(hidden)]
    pub use crate::opentofu::state_resolution::enclosing::{enclosing_config, has_enclosing_files};
    #[doc(hidden)]
    pub use crate::opentofu::state_resolution::standalone::for_tofu::find_config_for_tofu;
    #[doc(hidden)]
    pub use crate::opentofu::state_resolution::standalone::load::{
        check_printed_values, load_config, load_config_for_tofu, load_config_without_state,
        load_nested_config,
    };
    #[doc(hidden)]
    pub use crate::opentofu::state_resolution::standalone::{
        find_config, find_state_config, has_nested_config, is_terragrunt_unit, nested_configs,
        refuse_unsearched_config, sign_of_named_config,
    };
    #[doc(hidden)]
    pub use crate::opentofu::state_resolution::state_paths::StatePaths;
}
