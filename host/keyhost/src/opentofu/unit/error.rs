//! Errors in locating a state or choosing its key.

use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_secrets::shown_text::{self, sanitize};

use crate::error::Blame;

/// keyhost cannot tell where a state is, or which key it must have.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UnitError {
    /// A directory cannot be searched.
    #[error(
        "cannot read {}\n  {cause}\nhelp: pass the directory of a root module, or a parent of it",
        shown(directory)
    )]
    #[non_exhaustive]
    Unreadable {
        /// The directory.
        directory: PathBuf,
        /// The operating system's error.
        cause: String,
    },
    /// A directory has no root module in or below it.
    #[error(
        "found no OpenTofu root module or Terragrunt unit\nhelp: pass the directory of a root module"
    )]
    NoModule,
    /// A module's files do not say where its states are.
    #[error(
        "cannot tell where the module's states are\n  {cause}\nhelp: {}",
        advice.join("\nhelp: ")
    )]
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
    #[error(
        "the module is initialized with another backend than it has now\n  {location}\n\
         help: run `tofu init -reconfigure`, or `tofu init -migrate-state` to move the states; if both locations are in use, declare them in the `states` block"
    )]
    #[non_exhaustive]
    StaleBackend {
        /// The location that the module was initialized with.
        location: String,
    },
    /// The `states` block declares a directory that is not a module.
    #[error(
        "{place}: the declared directory is not a module or Terragrunt unit\nhelp: correct the label, or remove the block"
    )]
    #[non_exhaustive]
    MissingModule {
        /// The file, line and column of the declaration.
        place: String,
    },
    /// Two modules with different keys have the same state.
    #[error(
        "{} has the same state, but another key\n  {location}\nhelp: give each its own location, or exclude one of them in the `states` block",
        shown(other)
    )]
    #[non_exhaustive]
    SharedState {
        /// The other module.
        other: PathBuf,
        /// The state's location.
        location: String,
    },
    /// A module has several locations, and the caller can handle only one.
    #[error(
        "the module has states in several locations\nhelp: use `keyhost::inventory::Inventory`"
    )]
    SeveralLocations,
    /// No configuration is found for a directory, and the repository has several.
    #[error(
        "cannot tell which keyhost.hcl applies to {}\n  no parent directory has one, and the repository has several\nhelp: run tofu inside the repository, or name the configuration with --config",
        shown(.0)
    )]
    UnknownConfiguration(PathBuf),
    /// Outside Git, a configuration is above a directory, where the lookup does not reach it.
    #[error(
        "cannot tell which keyhost.hcl applies to {}\n  {} is above it, but parents are searched only inside a Git repository\n\
         help: start keyhost in that file's directory, or run `git init` there",
        shown(directory),
        shown(config)
    )]
    #[non_exhaustive]
    UnsearchedConfiguration {
        /// The module's directory.
        directory: PathBuf,
        /// The configuration above it.
        config: PathBuf,
    },
    /// Outside Git, no configuration is above a directory, and the starting one has a neighbour.
    #[error(
        "cannot tell which keyhost.hcl applies to {}\n  no parent directory has one, and {} could apply as well\nhelp: name the configuration with --config",
        shown(directory),
        shown(other)
    )]
    #[non_exhaustive]
    NeighbouringConfiguration {
        /// The module's directory.
        directory: PathBuf,
        /// Another configuration than the starting one.
        other: PathBuf,
    },
    /// A module is in a submodule or nested repository that has no configuration for it.
    #[error(
        "no keyhost.hcl applies to {}\n  {} is another repository, which `status`, `rekey` and `team retire` do not search\n\
         help: add a keyhost.hcl to that repository, or name the configuration with --config",
        shown(directory),
        shown(repository)
    )]
    #[non_exhaustive]
    OtherRepository {
        /// The module's directory.
        directory: PathBuf,
        /// The root of the repository that contains it.
        repository: PathBuf,
    },
    /// A Terragrunt unit is a link below one configuration, and its target is below another.
    #[error(
        "cannot tell which keyhost.hcl applies to {}\n  it is below {}, but a symbolic link leads out of that directory\n\
         help: replace the link with a unit whose terragrunt.hcl includes the shared one",
        shown(unit),
        shown(config)
    )]
    #[non_exhaustive]
    LinkedUnit {
        /// The unit's path, with the link.
        unit: PathBuf,
        /// The configuration above the link.
        config: PathBuf,
    },
    /// Git tracks the nearest configuration, but a sparse checkout omits it.
    #[error(
        "the sparse checkout lacks {}, which chooses the key\nhelp: add that file, and those that it uses, with `git sparse-checkout add`",
        shown(.0)
    )]
    OmittedConfiguration(PathBuf),
    /// Git cannot say whether the sparse checkout at this path omits a configuration.
    #[error(
        "cannot tell whether the sparse checkout lacks a keyhost.hcl\n  Git cannot list the files of {}\nhelp: check that `git ls-files` works there, or name the configuration with --config",
        shown(.0)
    )]
    UnlistedCheckout(PathBuf),
    /// The settings in `TF_ENCRYPTION` were printed for another configuration than the module's.
    #[error(
        "TF_ENCRYPTION was generated from {}, but this module uses {}\nhelp: export the output of `keyhost init --print env` in this module, or use `keyhost exec`",
        shown(exported),
        shown(config)
    )]
    #[non_exhaustive]
    ExportedElsewhere {
        /// The configuration that the settings were printed for.
        exported: PathBuf,
        /// The module's configuration.
        config: PathBuf,
    },
    /// A module's `encryption` block names a key provider that two configurations declare.
    #[error(
        "cannot tell which {address} the `encryption` block means\n  {} is nearer, but `keyhost exec` uses {}, which encrypts states or plans\n\
         help: add a `state` block to the nearer file, or rename its key provider",
        shown(nearest),
        shown(config)
    )]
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
    #[error(
        "the printed settings cannot contain --var {0}, and would use another value\nhelp: use --var-file instead, or set KEYHOST_VAR_{0} wherever tofu runs"
    )]
    UnprintableValue(String),
    /// keyhost does not understand the command line of `tofu`, which may select another state.
    #[error(
        "the key depends on the {subject}, and keyhost cannot tell which one this command uses\n  {cause}\n\
         help: correct or remove that part of the command line or of TF_CLI_ARGS; a newer tofu may need a newer keyhost"
    )]
    #[non_exhaustive]
    UnclearCommand {
        /// What the key depends on: `workspace` or `backend location`.
        subject: &'static str,
        /// The part that is not understood.
        cause: String,
    },
    /// An option makes `tofu` write another file than the state that determined the key.
    #[error(
        "the key depends on the {subject}, but -{option} names a file that may belong to another one\nhelp: remove -{option}, and switch to the {subject} instead"
    )]
    #[non_exhaustive]
    OtherStateFile {
        /// What the key depends on: `workspace` or `backend location`.
        subject: &'static str,
        /// The option's name.
        option: &'static str,
    },
    /// A directory is Terragrunt's copy of a unit that cannot be found.
    #[error(
        "cannot tell which Terragrunt unit was copied to {}\nhelp: run Terragrunt inside the repository, with a path that has no symbolic link, or name the configuration with --config",
        shown(.0)
    )]
    UnknownUnit(PathBuf),
    /// The nearest configuration is a `keyhost.json`, which has to be named explicitly.
    #[error("the nearest configuration is {0}, which is never looked up\nhelp: pass --config {0}")]
    JsonConfiguration(String),
    /// A Terragrunt stack copied the nearest configuration from a unit's source.
    #[error(
        "{} came with the source of a stack's unit, so it may not choose the key\nhelp: remove it from the source, and put the configuration beside terragrunt.stack.hcl; or name one with --config",
        shown(.0)
    )]
    CopiedConfiguration(PathBuf),
    /// A saved plan has its own backend, which may differ from the one that determined the key.
    #[error(
        "cannot confirm that the plan belongs to the location that the module is initialized with\n  {0}\nhelp: run `tofu init` with the plan's backend configuration; if it is the same, run `keyhost rekey` and plan again"
    )]
    SavedPlan(String),
    /// `tofu init` would copy the states of several workspaces with one workspace's key.
    #[error(
        "the key depends on the workspace, but `tofu init` copies all workspaces with one key\n\
         help: save each workspace with `tofu state pull`, initialize the new backend without migrating, and restore each with `tofu state push`"
    )]
    WorkspaceMigration,
    /// One value was given for a variable that several configurations read from different sources.
    #[error(
        "refusing to encrypt with the value given for the variable {variable} of {}\n  {} has a variable of that name with another `command` or `file`\n  {cause}\n\
         help: give the variables different names, and set KEYHOST_VAR_NAME for each",
        shown(config),
        shown(other)
    )]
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
    #[error(
        "the `encryption` block in {} could not decrypt the state after this command\n  {cause}\n\
         help: delete that block or regenerate it with `keyhost init --print hcl`, or pass `--migrate-from {}` to stop using it",
        module_name(module),
        sanitize(method)
    )]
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
    #[error(
        "{} {rule}, but this command allows an unencrypted one\nhelp: start `keyhost exec` in that directory, or use the same settings in {}",
        shown(config),
        shown(start)
    )]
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
    #[error(
        "the `{kind}` backend is not protected\n  tofu also uploads {} to it in plain text\nhelp: move the state to another backend",
        if kind == "cloud" { "the whole state" } else { "all outputs, including sensitive ones," }
    )]
    #[non_exhaustive]
    PlaintextBackend {
        /// `cloud` or `remote`.
        kind: String,
    },
    /// The key depends on an inherited `TF_ENCRYPTION`, and the agent that has it no longer serves
    /// the caller.
    #[error(
        "the key came from the TF_ENCRYPTION that `keyhost exec` inherited, which is no longer available\nhelp: run `keyhost exec` again"
    )]
    LostEncryption,
    /// Terragrunt reads a dependency's outputs without revealing which unit that is, and only
    /// some units have a team key.
    #[error(
        "cannot tell whether a dependency has a team key\n  with TG_DOWNLOAD_DIR, Terragrunt does not name a dependency that is not initialized\nhelp: initialize the dependency first, or unset TG_DOWNLOAD_DIR"
    )]
    UnknownDependency,
    /// A write would change the state's readers, and `refuse_reader_changes` is set.
    #[error(
        "refusing to change who can read the state\n  {}\nhelp: update your checkout; if it is current, run `keyhost rekey` first",
        .0.join("\n  ")
    )]
    ReaderChange(Vec<String>),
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
