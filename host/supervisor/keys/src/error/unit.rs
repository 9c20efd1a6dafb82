//! Errors in locating a state or choosing its key.

use std::path::{Path, PathBuf};

use keyhost_config::paths::{canonical, is_absent, module_name, shown};
use keyhost_secrets::message::{Explain, Message, Rule, command, message};
use keyhost_secrets::shown_text::sanitize;

/// The advice for modules that cannot share one `TF_ENCRYPTION`.
pub const USE_SHIM: &str = "if one command needs both modules, put keyhost's `tofu` shim first in PATH, and run it without `exec`";

/// Why the search of a directory tree stops early.
pub const CUT_OFF: &str =
    "outside a Git repository, keyhost stops after 100,000 files and directories";

/// keyhost cannot tell where a state is, or which key it must have.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", self.explain())]
#[non_exhaustive]
pub enum UnitError {
    /// A directory cannot be searched, or a file in it cannot be read.
    Unreadable {
        /// The directory or file.
        directory: PathBuf,
        /// The operating system's error.
        cause: String,
        /// Whether it does not exist.
        is_absent: bool,
    },
    /// A directory has no root module in or below it.
    NoModule,
    /// A module's files do not say where its states are.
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
    StaleBackend {
        /// The location that the module was initialized with.
        location: String,
    },
    /// The `states` block declares a directory that is not a module.
    MissingModule {
        /// The file, line and column of the declaration.
        place: String,
    },
    /// Two modules with different configurations have the same state.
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
    UnsearchedConfiguration {
        /// The module's directory.
        directory: PathBuf,
        /// The configuration above it.
        config: PathBuf,
    },
    /// Outside Git, no configuration is above a directory, and the starting one has a neighbour.
    NeighbouringConfiguration {
        /// The module's directory.
        directory: PathBuf,
        /// Another configuration than the starting one.
        other: PathBuf,
    },
    /// A module is in a submodule or nested repository that has no configuration for it.
    OtherRepository {
        /// The module's directory.
        directory: PathBuf,
        /// The root of the repository that contains it.
        repository: PathBuf,
    },
    /// A Terragrunt unit is a link below a configuration, and its target is outside that
    /// configuration's directory.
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
    ExportedElsewhere {
        /// The configuration that the settings were printed for.
        exported: PathBuf,
        /// The module's configuration.
        config: PathBuf,
    },
    /// A module's `encryption` block names a key provider that two configurations declare.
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
    UnclearCommand {
        /// What the key depends on: `workspace` or `backend location`.
        subject: &'static str,
        /// The part that is not understood.
        cause: String,
    },
    /// An option makes `tofu` write another file than the state that determined the key.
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
    Unencrypted {
        /// The module's configuration.
        config: PathBuf,
        /// The configuration's requirement, such as `encrypts the state`.
        rule: String,
        /// The configuration that the command started with.
        start: PathBuf,
    },
    /// `tofu` uploads plaintext to this backend, whatever the encryption settings.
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
    /// A write would change the state's readers, which only a rekey may.
    ReaderChange(Vec<String>),
    /// OpenTofu would select another key than keyhost, because their inputs differ.
    DifferentInputs(Message),
    /// A team key's list of states is missing, invalid or cannot get a line that it needs.
    StateList(Message),
    /// The command would write a local state with `-lock=false`.
    UnlockedWrite,
    /// The command would fill a new local workspace from a file, with `-state`.
    LocalWorkspaceFromFile,
    /// `tofu` would apply a Terragrunt unit's directory, which lacks the unit's source.
    MissingSource,
    /// An option makes `tofu state` write a state without encryption.
    PlaintextStateFile {
        /// The option's name.
        option: &'static str,
    },
    /// No configuration is found for a directory, and there are too many files to rule out others.
    IncompleteSearch(PathBuf),
}

impl UnitError {
    /// Whether the operator's configuration is at fault.
    #[doc(hidden)]
    pub fn is_of_configuration(&self) -> bool {
        matches!(
            self,
            Self::MissingModule { .. }
                | Self::UnknownConfiguration(_)
                | Self::IncompleteSearch(_)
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
                | Self::StateList(_)
                | Self::UnlockedWrite
                | Self::LocalWorkspaceFromFile
                | Self::MissingSource
                | Self::UnknownUnit(_)
                | Self::JsonConfiguration(_)
                | Self::CopiedConfiguration(_)
                | Self::AmbiguousVariable { .. }
        )
    }

    /// The rule that this error applies. `DifferentInputs` serves several, so its message has the rule.
    fn rule(&self) -> Option<Rule> {
        match self {
            Self::Unencrypted { .. }
            | Self::UnknownDependency
            | Self::PlaintextBackend { .. }
            | Self::PlaintextStateFile { .. } => Some(Rule::OwnMethods),
            Self::ReaderChange(_) | Self::OwnBlock { .. } => Some(Rule::Readers),
            Self::SavedPlan(_)
            | Self::AmbiguousVariable { .. }
            | Self::OtherStateFile { .. }
            | Self::UnclearCommand { .. }
            | Self::WorkspaceMigration => Some(Rule::RightKey),
            Self::StateList(_) => Some(Rule::ListedStates),
            Self::UnknownLocation { .. } => Some(Rule::Unchecked),
            Self::UnlockedWrite | Self::LocalWorkspaceFromFile | Self::MissingSource => {
                Some(Rule::Losses)
            }
            _ => None,
        }
    }
}

/// A path may hold a state, but cannot be examined.
pub fn unreadable_path(directory: &Path, cause: &std::io::Error) -> UnitError {
    UnitError::Unreadable {
        directory: directory.to_owned(),
        cause: cause.to_string(),
        is_absent: is_absent(cause),
    }
}

impl Explain for UnitError {
    fn explain(&self) -> Message {
        let message = match self {
            Self::Unreadable {
                directory,
                cause,
                is_absent,
            } => {
                let help = if *is_absent {
                    "pass the directory of a root module, or a parent of it"
                } else {
                    "make it readable, or exclude it in the `states` block of a keyhost.hcl above it"
                };
                message!("cannot read {}", shown(directory), cause = cause).help(help)
            }
            Self::NoModule => message!(
                "found no Terragrunt unit, and no module with a backend or a local state",
                help = "pass the directory of a root module"
            ),
            Self::UnknownLocation { cause, advice, .. } => advice.iter().fold(
                message!("cannot tell where the module's states are", cause = cause),
                Message::help,
            ),
            Self::StaleBackend { location } => message!(
                "the module is initialized with other backend settings than it has now",
                cause = location,
                help =
                    "if the states have already been moved, or the module is a new copy, run `{}`",
                command!("exec -- tofu init -reconfigure"),
                help = "only to move the states to a location that has none, run `{}`",
                command!("exec -- tofu init -migrate-state"),
                help = "if both locations are in use, declare them in the `states` block"
            ),
            Self::MissingModule { place } => message!(
                "{place}: the declared directory is not a module or Terragrunt unit",
                help = "correct the label, or remove the block"
            ),
            Self::SharedState { other, location } => message!(
                "{} has the same state, but another keyhost.hcl or other `var_files`",
                shown(other),
                cause = location,
                help = "give each its own location, or exclude one of them in the `states` block"
            ),
            Self::SeveralLocations => message!(
                "the module has states in several locations",
                help = "use `keyhost::inventory::Inventory`"
            ),
            Self::IncompleteSearch(directory) => unclear_configuration(directory)
                .cause("no parent directory has one, and the search for others is incomplete")
                .cause(CUT_OFF)
                .help("add a keyhost.hcl to the module, or pass --config"),
            Self::UnknownConfiguration(directory) => unclear_configuration(directory)
                .cause("no parent directory has one, and the repository has several")
                .help("add a keyhost.hcl to the module or to a parent directory in its repository"),
            Self::UnsearchedConfiguration { directory, config } => unclear_configuration(directory)
                .cause(&format!(
                    "{} is above it, but parents are searched only inside a Git repository",
                    shown(config)
                ))
                .help("start keyhost in that file's directory, or run `git init` there"),
            Self::NeighbouringConfiguration { directory, other } => {
                unclear_configuration(directory)
                    .cause(&format!(
                        "no parent directory has one, and {} could apply as well",
                        shown(other)
                    ))
                    .help("give the module its own keyhost.hcl")
            }
            Self::OtherRepository {
                directory,
                repository,
            } => message!(
                "no keyhost.hcl applies to {}",
                shown(directory),
                cause = format!(
                    "{} is another repository, which `status`, `rekey` and `team retire` do not search",
                    shown(repository)
                ),
                help = "add a keyhost.hcl to that repository"
            ),
            Self::LinkedUnit { unit, config } => unclear_configuration(unit)
                .cause(&format!(
                    "{} is in a parent directory, but a symbolic link leads out of it, to {}",
                    shown(config),
                    shown(&canonical(unit))
                ))
                .help("replace the link with a unit whose terragrunt.hcl includes the shared one"),
            Self::OmittedConfiguration(config) => message!(
                "the sparse checkout lacks {}, which chooses the key",
                shown(config),
                help = "add that file, and those that it uses, with `git sparse-checkout add`"
            ),
            Self::UnlistedCheckout(checkout) => message!(
                "cannot tell whether the sparse checkout lacks a keyhost.hcl",
                cause = format!("Git cannot list the files of {}", shown(checkout)),
                help = "check that `git ls-files` works there, or use a full checkout"
            ),
            Self::ExportedElsewhere { exported, config } => message!(
                "TF_ENCRYPTION was generated from {}, but this module uses {}",
                shown(exported),
                shown(config),
                help = "export the output of `{}` in this module, or use `keyhost exec`",
                command!("init --print env")
            ),
            Self::AmbiguousProvider {
                address,
                nearest,
                config,
            } => message!(
                "cannot tell which {address} the `encryption` block means",
                cause = format!(
                    "{} is nearer, but `keyhost exec` uses {}, which encrypts states or plans",
                    shown(nearest),
                    shown(config)
                ),
                help = "add a `state` block to the nearer file, or rename its key provider"
            ),
            Self::UnprintableValue(variable) => message!(
                "the printed settings cannot contain --var {variable}, and would use another value",
                help = "set it in the `var_files` of a `states` block; if it is a secret, set KEYHOST_VAR_{variable} wherever tofu runs"
            ),
            Self::UnclearCommand { subject, cause } => message!(
                "the key depends on the {subject}, and keyhost cannot tell which one this command uses",
                cause = cause,
                help = "correct or remove that part of the command line or of TF_CLI_ARGS; a newer tofu may need a newer keyhost"
            ),
            Self::OtherStateFile { subject, option } => message!(
                "the key depends on the {subject}, but -{option} names a file that belongs to another one",
                help = "remove -{option}, and switch to the {subject} instead; to copy a state there, use `tofu state push`"
            ),
            Self::PlaintextStateFile { option } => message!(
                "`tofu state` would not encrypt the file that -{option} names",
                help = "remove -{option}; to split a state, pipe `tofu state pull` into the new module's `tofu state push -`, then run `tofu state rm` on each side"
            ),
            Self::UnknownUnit(copy) => message!(
                "cannot tell which Terragrunt unit was copied to {}",
                shown(copy),
                help =
                    "run Terragrunt inside the repository, with a path that has no symbolic link"
            ),
            Self::JsonConfiguration(config) => message!(
                "the nearest configuration is {config}, which is never looked up",
                help = "pass --config {config}"
            ),
            Self::CopiedConfiguration(config) => message!(
                "{} came with the source of a stack's unit, so it may not choose the key",
                shown(config),
                help = "remove it from the source, and put the configuration beside terragrunt.stack.hcl"
            ),
            Self::SavedPlan(cause) => message!(
                "cannot confirm that the plan belongs to the location that the module is initialized with",
                cause = cause,
                help = "run `tofu init` with the plan's backend configuration; if it is the same, run `{}` and plan again",
                command!("rekey")
            ),
            Self::WorkspaceMigration => message!(
                "the key depends on the workspace, but `tofu init` copies all workspaces with one key",
                help = "save each workspace with `tofu state pull`, initialize the new backend without migrating, and restore each with `tofu state push`"
            ),
            Self::AmbiguousVariable {
                variable,
                config,
                other,
                cause,
            } => message!(
                "refusing to encrypt with the value given for the variable {variable} of {}",
                shown(config),
                cause = format!(
                    "{} has a variable of that name with another `command` or `file`",
                    shown(other)
                ),
                cause = cause,
                help = "give the variables different names, and set KEYHOST_VAR_NAME for each"
            ),
            Self::OwnBlock {
                module,
                method,
                cause,
            } => message!(
                "the `encryption` block in {} could not decrypt the state after this command",
                module_name(module),
                cause = cause,
                help = "delete that block or regenerate it with `{}`, or pass `--migrate-from {}` to stop using it",
                command!("init --print hcl"),
                sanitize(method)
            ),
            Self::Unencrypted {
                config,
                rule,
                start,
            } => message!(
                "{} {rule}, but this command allows an unencrypted one",
                shown(config),
                help = "start `keyhost exec` in that directory, or use the same settings in {}",
                shown(start)
            )
            .help(USE_SHIM),
            Self::PlaintextBackend { kind } => message!(
                "the `{kind}` backend is not protected",
                cause = format!(
                    "tofu also uploads {} to it in plain text",
                    if kind == "cloud" {
                        "the whole state"
                    } else {
                        "all outputs, including sensitive ones,"
                    }
                ),
                help = "move the state to another backend"
            ),
            Self::DifferentInputs(message) | Self::StateList(message) => message.clone(),
            Self::MissingSource => message!(
                "tofu cannot see the source of this Terragrunt unit, so it would destroy every resource",
                help = "run `terragrunt` in place of `tofu`"
            ),
            Self::UnlockedWrite => message!(
                "with -lock=false, tofu could change resources and not save the local state",
                help = "remove -lock=false"
            ),
            Self::LocalWorkspaceFromFile => message!(
                "`tofu workspace new -state` may leave a local workspace empty",
                cause =
                    "since OpenTofu 1.12, it writes the state back to the file that it should copy",
                help = "create the workspace without -state, and then copy the file with `tofu state push FILE`"
            ),
            Self::LostEncryption => message!(
                "the key came from the TF_ENCRYPTION that `keyhost exec` inherited, which is no longer available",
                help = "run `keyhost exec` again"
            ),
            Self::UnknownDependency => message!(
                "cannot tell which keyhost.hcl applies to a dependency",
                cause = "with TG_DOWNLOAD_DIR, Terragrunt does not name a dependency that is not initialized",
                help = "initialize the dependency first, or set `disable_dependency_optimization = true` in its `remote_state` block"
            ),
            Self::ReaderChange(changes) => message!(
                "refusing to change who can read the state",
                causes = changes,
                help = "update your checkout; if it is current, run `{}` first",
                command!("rekey")
            ),
        };
        message.under(self.rule())
    }
}

fn unclear_configuration(directory: &Path) -> Message {
    message!(
        "cannot tell which keyhost.hcl applies to {}",
        shown(directory)
    )
}
