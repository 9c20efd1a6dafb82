//! Errors in locating a state or choosing its key.

mod explain;

use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_secrets::message::{Explain, Message};
use keyhost_secrets::shown_text;

use crate::error::Blame;

/// keyhost cannot tell where a state is, or which key it must have.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", self.explain())]
#[non_exhaustive]
pub enum UnitError {
    /// A directory cannot be searched.
    #[non_exhaustive]
    Unreadable {
        /// The directory.
        directory: PathBuf,
        /// The operating system's error.
        cause: String,
    },
    /// A directory has no root module in or below it.
    NoModule,
    /// A module's files do not say where its states are.
    #[non_exhaustive]
    UnknownLocation {
        /// The information that is missing.
        cause: String,
        /// The configuration in which to declare the module.
        config: PathBuf,
        /// The module's directory relative to the configuration, escaped for HCL.
        label: String,
        /// An example of the `module` block.
        declaration: String,
        /// The ways to settle the module.
        advice: Vec<String>,
    },
    /// A module was initialized with a location that its `backend` block no longer names.
    #[non_exhaustive]
    StaleBackend {
        /// The location that the module was initialized with.
        location: String,
    },
    /// The `states` block declares a directory that is not a module.
    #[non_exhaustive]
    MissingModule {
        /// The file, line and column of the declaration.
        place: String,
    },
    /// Two modules with different keys have the same state.
    #[non_exhaustive]
    SharedState {
        /// The other module.
        other: PathBuf,
        /// The state's location.
        location: String,
    },
    /// A module has several locations, and the caller can handle only one.
    SeveralLocations,
    /// No configuration is found for a directory, and the repository has several.
    UnknownConfiguration(PathBuf),
    /// Outside Git, a configuration is above a directory, where the lookup does not reach it.
    #[non_exhaustive]
    UnsearchedConfiguration {
        /// The module's directory.
        directory: PathBuf,
        /// The configuration above it.
        config: PathBuf,
    },
    /// Outside Git, no configuration is above a directory, and the starting one has a neighbour.
    #[non_exhaustive]
    NeighbouringConfiguration {
        /// The module's directory.
        directory: PathBuf,
        /// Another configuration than the starting one.
        other: PathBuf,
    },
    /// A module is in a submodule or nested repository that has no configuration for it.
    #[non_exhaustive]
    OtherRepository {
        /// The module's directory.
        directory: PathBuf,
        /// The root of the repository that contains it.
        repository: PathBuf,
    },
    /// A Terragrunt unit is a link below one configuration, and its target is below another.
    #[non_exhaustive]
    LinkedUnit {
        /// The unit's path, with the link.
        unit: PathBuf,
        /// The configuration above the link.
        config: PathBuf,
    },
    /// Git tracks the nearest configuration, but a sparse checkout omits it.
    OmittedConfiguration(PathBuf),
    /// Git cannot say whether the sparse checkout at this path omits a configuration.
    UnlistedCheckout(PathBuf),
    /// The settings in `TF_ENCRYPTION` were printed for another configuration than the module's.
    #[non_exhaustive]
    ExportedElsewhere {
        /// The configuration that the settings were printed for.
        exported: PathBuf,
        /// The module's configuration.
        config: PathBuf,
    },
    /// A module's `encryption` block names a key provider that two configurations declare.
    #[non_exhaustive]
    AmbiguousProvider {
        /// The key provider's address.
        address: String,
        /// The nearest configuration, which encrypts neither states nor plans.
        nearest: PathBuf,
        /// The module's configuration.
        config: PathBuf,
    },
    /// Printed settings would silently use another value than the one given with `--var`.
    UnprintableValue(String),
    /// keyhost does not understand the command line of `tofu`, which may select another state.
    #[non_exhaustive]
    UnclearCommand {
        /// What the key depends on: `workspace` or `backend location`.
        subject: &'static str,
        /// The part that is not understood.
        cause: String,
    },
    /// An option makes `tofu` write another file than the state that determined the key.
    #[non_exhaustive]
    OtherStateFile {
        /// What the key depends on: `module`, `workspace` or `backend location`.
        subject: &'static str,
        /// The option's name.
        option: &'static str,
    },
    /// A directory is Terragrunt's copy of a unit that cannot be found.
    UnknownUnit(PathBuf),
    /// The nearest configuration is a `keyhost.json`, which has to be named explicitly.
    JsonConfiguration(String),
    /// A Terragrunt stack copied the nearest configuration from a unit's source.
    CopiedConfiguration(PathBuf),
    /// A saved plan has its own backend, which may differ from the one that determined the key.
    SavedPlan(String),
    /// `tofu init` would copy the states of several workspaces with one workspace's key.
    WorkspaceMigration,
    /// One value was given for a variable that several configurations read from different sources.
    #[non_exhaustive]
    AmbiguousVariable {
        /// The variable's name.
        variable: String,
        /// The configuration that would have encrypted with the value.
        config: PathBuf,
        /// Another configuration that declares the variable.
        other: PathBuf,
        /// Why the value was not confirmed: it differs from what the variable's `command` or `file`
        /// in `config` yields, or that source cannot be read.
        cause: &'static str,
    },
    /// Writing the state would make it unreadable for the module's own `encryption` block.
    #[non_exhaustive]
    OwnBlock {
        /// The module.
        module: PathBuf,
        /// The block's method.
        method: String,
        /// How the block differs from the configuration.
        cause: String,
    },
    /// The command would let `tofu` read or write unencrypted data, although the module's
    /// configuration requires encryption.
    #[non_exhaustive]
    Unencrypted {
        /// The module's configuration.
        config: PathBuf,
        /// The configuration's requirement, such as `encrypts the state`.
        rule: String,
        /// The configuration that the command started with.
        start: PathBuf,
    },
    /// `tofu` uploads plaintext to this backend, whatever the encryption settings.
    #[non_exhaustive]
    PlaintextBackend {
        /// `cloud` or `remote`.
        kind: String,
    },
    /// The key depends on an inherited `TF_ENCRYPTION`, and the agent that has it no longer serves
    /// the caller.
    LostEncryption,
    /// Terragrunt reads a dependency's outputs without revealing which unit that is, and only
    /// some units have a team key.
    UnknownDependency,
    /// A write would change the state's readers, and `refuse_reader_changes` is set.
    ReaderChange(Vec<String>),
    /// OpenTofu would select another key than keyhost, because their inputs differ.
    DifferentInputs(Message),
    /// An option makes `tofu state` write a state without encryption.
    #[non_exhaustive]
    PlaintextStateFile {
        /// The option's name.
        option: &'static str,
    },
}

impl UnitError {
    pub(crate) fn unreadable(directory: &Path, cause: &std::io::Error) -> Self {
        Self::Unreadable {
            directory: directory.to_owned(),
            cause: cause.to_string(),
        }
    }

    pub(crate) fn blame(&self) -> Blame {
        match self {
            Self::MissingModule { .. }
            | Self::UnknownConfiguration(_)
            | Self::UnsearchedConfiguration { .. }
            | Self::OtherRepository { .. }
            | Self::NeighbouringConfiguration { .. }
            | Self::LinkedUnit { .. }
            | Self::OmittedConfiguration(_)
            | Self::UnlistedCheckout(_)
            | Self::ExportedElsewhere { .. }
            | Self::AmbiguousProvider { .. }
            | Self::UnprintableValue(_)
            | Self::DifferentInputs(_)
            | Self::UnknownUnit(_)
            | Self::JsonConfiguration(_)
            | Self::CopiedConfiguration(_)
            | Self::AmbiguousVariable { .. } => Blame::Configuration,
            _ => Blame::Other,
        }
    }
}

/// A path for a message, relative to the working directory unless their only common ancestor is
/// `/`.
pub(crate) fn shown(path: &Path) -> String {
    match relative(path) {
        here if here.as_os_str().is_empty() => ".".to_owned(),
        there => shown_text::path(&there),
    }
}

/// Like [`shown`], but returns "the working directory" instead of `.`, so that it can be the
/// subject of a sentence.
pub(crate) fn module_name(directory: &Path) -> String {
    match shown(directory) {
        here if here == "." => "the working directory".to_owned(),
        there => there,
    }
}
