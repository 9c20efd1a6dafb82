//! The command-line arguments and options. Their doc comments are the help text.

mod candidates;
mod credentials;
pub(crate) mod help;
#[cfg(feature = "oci")]
pub(crate) mod oci;
mod state;
pub(crate) mod team;
pub(crate) mod values;

use std::ffi::OsString;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::{ArgValueCandidates, ArgValueCompleter, Shell};
use keyhost_compliance::mock::Mock;
use keyhost_config::reference::Address;
use keyhost_keys::migration::{Migration, OtherMethod};
use keyhost_keys::old_secrets::OldSecrets;
use keyhost_keys::recovery::RecoveryIdentity;
use keyhost_policy::kind::PluginKind;
use keyhost_tofu::defaults;

use crate::componentize::Wasi;
use crate::contract::Kind;
use crate::error::EXIT_CODES;
use crate::project::{Language, ProjectName, Template, bindings};
use values::{parse_bytes, parse_duration, parse_method, parse_old_method, parse_time_limit};

pub(crate) use credentials::{Credentials, CredentialsCommand, Install};
pub(crate) use state::{
    Destination, State, StateDecrypt, StateEncrypt, StateFiles, StateInspect, StateRotate,
    StateTextconv, StateVerify,
};
pub(crate) use values::Format;

/// The environment variable that a shell sets to request completions.
pub(crate) const COMPLETION_VARIABLE: &str = "_KEYHOST_COMPLETE";

/// Says where to find the pages that messages name.
const MANUAL: &str = "\
Manual:
  Start with docs/README.md. The docs directory is in keyhost's source, and
  is installed in PREFIX/share/doc/keyhost, such as /usr/share/doc/keyhost.";

/// A host that runs OpenTofu key providers as sandboxed WebAssembly components.
#[derive(Parser)]
#[command(name = "keyhost", version, max_term_width = 100)]
#[command(after_help = format!("{MANUAL}\n\n{EXIT_CODES}"))]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options that every command accepts. `cli/help.rs` lists the commands that each one affects.
#[derive(Clone, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// An HCL or .json configuration file, a module directory that contains keyhost.hcl, or -
    /// for standard input [default: the nearest keyhost.hcl in the repository] [env:
    /// KEYHOST_CONFIG]
    #[arg(long, global = true, value_name = "PATH")]
    pub(crate) config: Option<PathBuf>,
    /// Internal: the configuration that `keyhost init --print env` printed TF_ENCRYPTION for
    #[arg(long, hide = true, value_name = "PATH")]
    pub(crate) exported_from: Option<PathBuf>,
    /// Whether the command has `--allow-new-readers`.
    #[arg(skip)]
    pub(crate) allows_new_readers: bool,
    /// Whether the command has `--allow-new-passphrase`.
    #[arg(skip)]
    pub(crate) allows_new_passphrase: bool,
    /// Whether `--log debug` also prints components' exchanges as the entries of a mock.
    #[arg(skip)]
    pub(crate) logs_service_entries: bool,
    /// The values of the command's `--old-passphrase`.
    #[arg(skip)]
    pub(crate) old_secrets: Option<Arc<OldSecrets>>,
    /// The result of the lookup, if it differs by the caller.
    #[arg(skip)]
    pub(crate) found_config: Option<PathBuf>,
    #[arg(skip)]
    pub(crate) search: Search,
    /// Set a variable. Other users can see command-line arguments, so use KEYHOST_VAR_NAME or
    /// --var-file for secrets
    #[arg(long, global = true, value_name = "NAME=VALUE")]
    pub(crate) var: Vec<String>,
    /// Read variables from an HCL or JSON file
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) var_file: Vec<PathBuf>,
    /// Decrypt with a recovery key, whose private key is in FILE
    #[arg(long, global = true, value_name = "FILE")]
    #[arg(value_parser = PathBufValueParser::new().map(RecoveryIdentity::from_file))]
    pub(crate) recovery_identity: Option<RecoveryIdentity>,
    /// Also decrypt data from a team key's retired generations, which former members can forge
    #[arg(long, global = true)]
    pub(crate) allow_retired: bool,
    /// The lowest level of component messages to show; debug also explains the choice of key
    #[arg(long, global = true, value_name = "LEVEL", default_value = "warn")]
    pub(crate) log: LogLevel,
    /// The cache directory [default: ~/.cache/keyhost] [env: KEYHOST_CACHE_DIR]
    #[arg(long, global = true, value_name = "DIRECTORY")]
    pub(crate) cache_dir: Option<PathBuf>,
    /// When to use color in messages
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: clap::ColorChoice,
}

impl Global {
    /// The configuration that `--config` or `KEYHOST_CONFIG` names. If there is one, keyhost does
    /// not search for the nearest `keyhost.hcl`.
    pub(crate) fn named_config(&self) -> Option<PathBuf> {
        self.config.clone().or_else(defaults::named_config)
    }
}

/// Which of the configurations in and above the working directory a command uses.
#[derive(Clone, Debug, Default)]
pub(crate) enum Search {
    #[default]
    Nearest,
    /// The one that has the key of the directory's states.
    States,
    /// Like `States`, unless a nearer one declares this key provider, or one of this type.
    Provider(String),
}

/// The lowest level of component log messages to show.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum LogLevel {
    Debug,
    Info,
    Warn,
    Error,
    Off,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Set up encryption, or update the guards and lists of states
    Init(Init),
    /// Create a team key, and manage its members
    Team(team::Team),
    /// Check the configuration, keys, components and storage
    Doctor(Doctor),
    /// Run a key provider and print its metadata as JSON
    Provide(Provide),
    /// Act as an external key provider for OpenTofu
    External(External),
    /// Show a component's type, imports and attributes
    Inspect(Inspect),
    /// List the pinned components, or the built-in ones
    Components(Components),
    /// Write component digests and KMS grants to the configuration
    Pin(Pin),
    #[cfg(feature = "oci")]
    #[command(flatten)]
    Oci(oci::Oci),
    /// Compile components into the cache ahead of time
    #[cfg(feature = "compiler")]
    Precompile(Precompile),
    /// Inspect, decrypt and re-encrypt state and plan files
    #[command(subcommand)]
    State(State),
    /// Show how modules' states are encrypted, and who can read them
    Status(Status),
    /// Re-encrypt modules' states, with a new key or passphrase
    Rekey(Rekey),
    /// Keep tokens for OpenTofu and Terraform, as a credentials helper
    Credentials(Credentials),
    /// Run tofu with encryption, or any command with ephemeral values
    Exec(Exec),
    /// Run the compliance suite on components
    Compliance(Compliance),
    /// Create a component project in the language of your choice
    New(New),
    /// Write the plugin API as WIT, or as C or Go bindings
    Bindings(Bindings),
    /// Convert a core WebAssembly module to a component
    Componentize(Componentize),
    /// List the known differences from OpenTofu
    Differences,
    /// Print a shell completion script
    Completions(Completions),
    /// Print the manual page
    Man,
}

#[derive(Args)]
#[command(after_help = "\
By default, everyone shares one passphrase. To let each person decrypt with
their own SSH key, run `keyhost team init` instead.

If keyhost is set up already, `init` keeps the key. It guards each new module in
and below this directory, and adds new locations to a team key's list of states.
If one passphrase decrypts all the states, it also adds keyhost.check, with
which keyhost refuses any other passphrase for a new state.")]
pub(crate) struct Init {
    /// Print the settings that make tofu ask keyhost for keys, and write no files: hcl is a
    /// terraform block, env the value of TF_ENCRYPTION, guard the file keyhost_override.tf
    #[arg(long, value_name = "FORM", conflicts_with_all = ["command", "no_guard"])]
    pub(crate) print: Option<InitPrint>,
    /// Encrypt to the SSH or age recipients in FILE instead of a passphrase
    #[arg(long, value_name = "FILE", conflicts_with_all = ["command", "print"])]
    pub(crate) recipients: Option<String>,
    /// The function that derives keys from the passphrase [default: pbkdf2, which OpenTofu also has]
    #[arg(long, conflicts_with_all = ["recipients", "print"])]
    pub(crate) kdf: Option<Kdf>,
    #[command(flatten)]
    pub(crate) guards: Guards,
    /// The program that prints the passphrase, and its arguments [default: a new
    /// passphrase in a file]
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

/// Options for the guard file, `keyhost_override.tf`.
#[derive(Args)]
pub(crate) struct Guards {
    /// Do not write keyhost_override.tf, which makes tofu fail without `keyhost exec`. The first
    /// write outside CI still adds it
    #[arg(long)]
    pub(crate) no_guard: bool,
}

/// A bundled key provider that takes a passphrase.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Kdf {
    Pbkdf2,
    Argon2id,
}

/// The form in which `init --print` prints the settings.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum InitPrint {
    Hcl,
    Env,
    Guard,
}

#[derive(Args)]
pub(crate) struct Provide {
    /// The key provider: key_provider.TYPE.NAME
    #[arg(value_parser = |text: &str| Address::parse(PluginKind::KeyProvider, text))]
    pub(crate) address: Address,
    /// Get the decryption key for this metadata: a JSON object in the format that this command
    /// prints; - is standard input
    #[arg(long, value_name = "FILE", conflicts_with = "state")]
    pub(crate) metadata: Option<PathBuf>,
    /// Get the decryption key for this encrypted state
    #[arg(long, value_name = "FILE")]
    pub(crate) state: Option<PathBuf>,
    /// Show the keys, in hexadecimal
    #[arg(long)]
    pub(crate) reveal: bool,
    /// Describe how the keys are derived, without deriving them
    #[arg(long, conflicts_with = "reveal")]
    pub(crate) explain: bool,
}

#[derive(Args)]
pub(crate) struct External {
    /// The key provider: key_provider.TYPE.NAME
    #[arg(required = true, value_parser = |text: &str| Address::parse(PluginKind::KeyProvider, text))]
    pub(crate) address: Option<Address>,
    /// The target that the key protects. A team key is stricter with plans, and only
    /// the state must keep its readers
    #[arg(long = "for", value_name = "TARGET", default_value = "state")]
    pub(crate) data: Data,
    /// Time limit, such as 30s, 5m or 1h. The default lets keyhost explain a delay before tofu stops
    /// it after 60s
    #[arg(long, value_name = "DURATION", default_value = "55s", value_parser = values::parse_time_limit)]
    pub(crate) time_limit: Duration,
    /// Internal: the encoded request of a callback in the TF_ENCRYPTION that `keyhost exec`
    /// generates
    #[arg(long, hide = true, conflicts_with = "address")]
    pub(crate) keyhost_call: Option<String>,
    /// Internal: keyhost-call has begun this callback
    #[arg(long, hide = true, requires = "keyhost_call")]
    pub(crate) keyhost_resume: bool,
}

/// The kind of data that `tofu` encrypts or decrypts with a key.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Data {
    State,
    Plan,
    Remote,
}

impl From<Data> for keyhost_keys::agent::protocol::Data {
    fn from(data: Data) -> Self {
        match data {
            Data::State => Self::State,
            Data::Plan => Self::Plan,
            Data::Remote => Self::Remote,
        }
    }
}

#[derive(Args)]
pub(crate) struct Inspect {
    /// A component file, or the type of a configured or bundled component
    #[arg(value_name = "COMPONENT")]
    pub(crate) path: PathBuf,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) format: Format,
}

#[derive(Args)]
pub(crate) struct Components {
    /// A configuration file, or a directory to search for keyhost.hcl and keyhost.json [default:
    /// list the bundled components and native key providers]
    #[arg(value_name = "PATH")]
    pub(crate) paths: Vec<PathBuf>,
    /// Output format
    #[arg(
        long,
        value_name = "FORMAT",
        default_value = "text",
        requires = "paths"
    )]
    pub(crate) format: Format,
}

#[derive(Args)]
pub(crate) struct Pin {
    /// The components to pin [default: all]
    #[arg(value_name = "TYPE")]
    pub(crate) components: Vec<String>,
    /// Let a KMS component send data keys in this field, which keyhost does not know
    #[arg(long, value_name = "FIELD")]
    pub(crate) allow_key_field: Vec<String>,
}

#[cfg(feature = "compiler")]
#[derive(Args)]
pub(crate) struct Precompile {
    /// The components to compile [default: all]
    #[arg(value_name = "TYPE")]
    pub(crate) components: Vec<String>,
}

/// The heading in `exec --help` for the arguments that running `tofu` does not need.
const EPHEMERAL_VALUES: &str = "Ephemeral values";

#[derive(Args)]
#[command(override_usage = "\
keyhost exec [OPTIONS] -- <COMMAND>...
       keyhost exec [OPTIONS] <ADDRESS>... -- <COMMAND>...")]
pub(crate) struct Exec {
    /// Ephemeral resources (ephemeral_resource.TYPE.NAME) to open in order, renew while the
    /// command runs, and close afterwards
    #[arg(
        value_name = "ADDRESS",
        value_parser = parse_resource,
        help_heading = EPHEMERAL_VALUES
    )]
    pub(crate) addresses: Vec<Address>,
    /// Set an environment variable to a resource's OUTPUT or ADDRESS.OUTPUT
    #[arg(long, value_name = "NAME=OUTPUT", value_parser = parse_variable)]
    #[arg(help_heading = EPHEMERAL_VALUES)]
    pub(crate) env: Vec<(String, String)>,
    /// Pass all outputs as JSON in an in-memory file, whose path is in KEYHOST_VALUES
    #[arg(long, conflicts_with = "env", help_heading = EPHEMERAL_VALUES)]
    pub(crate) file_descriptor: bool,
    /// Also read states that use METHOD, and re-encrypt them on the next write: unencrypted, a
    /// method of the module (method.TYPE.NAME), opentofu (OpenTofu's own key provider with the
    /// configured settings, which gives tofu the passphrase), parent (the key of a parent
    /// configuration), or the path of another team key file
    #[arg(long, value_name = "METHOD", value_parser = parse_old_method)]
    #[arg(add = ArgValueCandidates::new(candidates::old_methods))]
    pub(crate) migrate_from: Option<OtherMethod>,
    /// Keep KEYHOST_VAR_NAME, KEYHOST_AGE_IDENTITY and sensitive TF_VAR_NAME in the command's
    /// environment
    #[arg(long)]
    pub(crate) keep_env: bool,
    /// Internal: run as the lease supervisor, which opens, renews and closes ephemeral resources
    /// for a parent `keyhost exec`
    #[arg(long, hide = true)]
    pub(crate) keep: bool,
    /// The command and its arguments: usually tofu, or a program that runs tofu, such as terragrunt
    #[arg(last = true, required_unless_present = "keep", value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

fn parse_resource(text: &str) -> Result<Address, String> {
    Address::parse(PluginKind::EphemeralResource, text)
        .map_err(|error| format!("{error}; put the command after --"))
}

fn parse_variable(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((name, output)) if !name.is_empty() && !output.is_empty() => {
            Ok((name.to_owned(), output.to_owned()))
        }
        _ => Err("expected NAME=OUTPUT"),
    }
}

#[derive(Args)]
pub(crate) struct Completions {
    /// The shell
    pub(crate) shell: Shell,
}

#[derive(Args)]
pub(crate) struct Modules {
    /// Directories to search for root modules, Terragrunt units and stacks
    #[arg(value_name = "DIRECTORY", default_value = ".")]
    pub(crate) directories: Vec<PathBuf>,
    /// Also accept states that use this method: unencrypted, opentofu, parent, a
    /// method.TYPE.NAME of the module, or the path of another team key file
    #[arg(long, value_name = "METHOD", value_parser = parse_old_method)]
    #[arg(add = ArgValueCandidates::new(candidates::old_methods))]
    pub(crate) migrate_from: Option<OtherMethod>,
    /// Cover only the states that are configured for this team key file
    #[arg(long, value_name = "FILE")]
    pub(crate) key_file: Option<PathBuf>,
    /// How long to wait for each state's lock, such as 30s, 5m or 1h
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = parse_duration)]
    pub(crate) lock_timeout: Duration,
    /// Number of states or Terragrunt units to process in parallel
    #[arg(long, value_name = "N", default_value = "8")]
    pub(crate) jobs: NonZeroUsize,
    /// The OpenTofu program to run, such as tofu1.11.5 [default: tofu] [env: KEYHOST_TOFU]
    #[arg(long, value_name = "PROGRAM")]
    pub(crate) tofu: Option<OsString>,
}

impl Modules {
    pub(crate) fn migration(&self) -> Migration {
        self.migrate_from
            .clone()
            .map_or(Migration::None, Migration::From)
    }
}

const CHANGING_A_PASSPHRASE: &str = "\
To change a passphrase, first save the old one, because old copies still need
it. Then put the new one where the old one was, and run this command with
--old-passphrase. If the command is interrupted, run it again.";

// The options of a command that can move data from one passphrase to another.
#[derive(Args)]
pub(crate) struct PassphraseChange {
    /// After a change of passphrase, where to get the old one: prompt, file:PATH or
    /// command:COMMAND. If the key has several secret variables, write NAME=SOURCE
    // This is parsed later, because clap's error would quote a passphrase that was given instead.
    #[arg(long, value_name = "SOURCE", allow_hyphen_values = true)]
    pub(crate) old_passphrase: Vec<String>,
    /// Confirm, without a prompt, that the new passphrase is right and backed up
    #[arg(long)]
    pub(crate) allow_new_passphrase: bool,
}

#[derive(Args)]
#[command(after_help = CHANGING_A_PASSPHRASE)]
pub(crate) struct Rekey {
    #[command(flatten)]
    pub(crate) modules: Modules,
    #[command(flatten)]
    pub(crate) passphrase: PassphraseChange,
    /// Write states with this method instead, to stop using keyhost: unencrypted, opentofu, or a
    /// method.TYPE.NAME of the module
    #[arg(long, value_name = "METHOD", value_parser = parse_method)]
    #[arg(conflicts_with_all = ["migrate_from", "old_passphrase"])]
    #[arg(add = ArgValueCandidates::new(candidates::methods))]
    pub(crate) migrate_to: Option<OtherMethod>,
    /// Cover only the states of this workspace [default: all workspaces]
    #[arg(long, value_name = "NAME")]
    pub(crate) workspace: Option<String>,
    /// Decrypt each state and show what would change, but write nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Also rekey in backends without locking, which could overwrite a concurrent apply
    #[arg(long)]
    pub(crate) allow_unlocked: bool,
    /// Confirm, without a prompt, that states may get further age recipients or recovery keys
    #[arg(long)]
    pub(crate) allow_new_readers: bool,
}

#[derive(Args)]
#[command(after_help = "\
Without --offline, this uses your keys and services. It encrypts and decrypts a
sample, asks each credentials helper for its tokens, and opens and closes each
lease, so a service may issue and revoke a credential.")]
pub(crate) struct Doctor {
    /// Check only the files and staged changes; needs no key, and runs no configured command
    #[arg(long)]
    pub(crate) offline: bool,
}

#[derive(Args)]
pub(crate) struct Status {
    #[command(flatten)]
    pub(crate) modules: Modules,
    /// Fail unless every state matches the configuration
    #[arg(long)]
    pub(crate) check: bool,
    /// Also fail unless this person has lost all access: a member's name or public key (repeatable)
    #[arg(long, value_name = "WHO", requires = "check", conflicts_with_all = ["key_file", "migrate_from"])]
    #[arg(add = ArgValueCompleter::new(candidates::present_and_former_members))]
    pub(crate) without: Vec<String>,
    /// Confirm that they have lost access to shared passphrases and KMS keys, and that every
    /// state that keyhost could not examine is rekeyed, deleted or does not exist yet
    #[arg(long, requires = "without")]
    pub(crate) revoked: bool,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) format: Format,
}

#[derive(Args)]
pub(crate) struct Compliance {
    /// Set by `add` for an operator's own case file.
    #[arg(skip)]
    pub(crate) allows_gaps: bool,
    /// A component file, the type of a configured component, or a directory or configuration file
    /// whose pinned components to verify and test
    #[arg(value_name = "COMPONENT", required_unless_present = "schema")]
    pub(crate) components: Vec<PathBuf>,
    /// The case file [default: NAME.compliance.toml beside NAME.wasm]
    #[arg(long, value_name = "FILE")]
    pub(crate) cases: Option<PathBuf>,
    /// Also check that the component decrypts what this earlier release encrypted
    #[arg(long, value_name = "OLD_COMPONENT")]
    pub(crate) against: Option<PathBuf>,
    /// Run only these suites or checks, such as provide or provide/round-trip
    #[arg(long, value_name = "NAME")]
    pub(crate) suite: Vec<String>,
    /// Output format; in-toto is a test-result predicate for `cosign attest`
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) format: ReportFormat,
    /// Where to write the report [default: standard output]
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: Option<PathBuf>,
    /// Split the components into N shards and test shard K, such as 2/5
    #[arg(long, value_name = "K/N", value_parser = parse_shard)]
    pub(crate) shard: Option<(usize, usize)>,
    /// Number of components to test in parallel
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) jobs: usize,
    /// Random seed for generated blocks and hostile metadata
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
    /// Memory limit for each component, such as 64KiB or 64MiB
    #[arg(long, value_name = "SIZE", default_value = "32MiB", value_parser = parse_bytes)]
    pub(crate) memory: u64,
    /// Instruction limit for each call, like a component's `limits { fuel = N }`
    #[arg(long, value_name = "N", default_value_t = keyhost_compliance::runner::Options::default().fuel)]
    pub(crate) fuel: u64,
    /// Time limit for all checks of one component, such as 30s, 5m or 1h
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_time_limit)]
    pub(crate) time_limit: Duration,
    /// Run the component files with this grant; a configured component has those of its block
    #[arg(long, value_name = "GRANT", value_parser = ["secrets", "choose_keys", "network"])]
    pub(crate) grant: Vec<String>,
    /// Grant network access to this loopback server, which is {{mock}} in case files
    #[arg(long, value_name = "URL")]
    pub(crate) mock: Option<Mock>,
    /// Print the JSON Schema for case files and exit
    #[arg(long)]
    pub(crate) schema: bool,
}

#[cfg(feature = "oci")]
impl Compliance {
    /// The options that `keyhost compliance COMPONENT` has when no flag is given.
    pub(crate) fn with_defaults(component: &std::path::Path) -> Result<Self, clap::Error> {
        let parser = Self::augment_args(clap::Command::new("compliance").no_binary_name(true));
        clap::FromArgMatches::from_arg_matches(&parser.try_get_matches_from([component])?)
    }
}

/// The format of the compliance report.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ReportFormat {
    Text,
    Json,
    Junit,
    Markdown,
    InToto,
}

fn parse_shard(text: &str) -> Result<(usize, usize), &'static str> {
    let message = "expected K/N, with K from 1 to N";
    let (part, parts) = text.split_once('/').ok_or(message)?;
    match (part.parse(), parts.parse()) {
        (Ok(part), Ok(parts)) if 1 <= part && part <= parts => Ok((part, parts)),
        _ => Err(message),
    }
}

#[derive(Args)]
pub(crate) struct New {
    /// The component's name: the type that users write, such as my-provider
    #[arg(required_unless_present = "refresh")]
    pub(crate) name: Option<ProjectName>,
    /// The programming language
    #[arg(long, value_name = "LANGUAGE", required_unless_present = "refresh")]
    pub(crate) language: Option<Language>,
    /// The kind of plugin
    #[arg(long, value_name = "KIND", default_value = "key-provider")]
    pub(crate) kind: Template,
    /// The project's directory [default: NAME, or the current one with --refresh]
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) directory: Option<PathBuf>,
    /// Update the generated keyhost-sdk directory of an existing project
    #[arg(long, conflicts_with_all = ["name", "language", "kind"])]
    pub(crate) refresh: bool,
}

#[derive(Args)]
pub(crate) struct Componentize {
    /// The core module, built with the plugin API's bindings
    #[arg(value_name = "CORE_MODULE")]
    pub(crate) module: PathBuf,
    /// The kind of plugin; kms is version 1 of the KMS interface [default: detected from the module's exports]
    #[arg(long, value_name = "KIND")]
    pub(crate) kind: Option<Kind>,
    /// How to handle imports of wasi_snapshot_preview1
    #[arg(long, value_name = "HOW", default_value = "shut")]
    pub(crate) wasi: Wasi,
    /// Where to write the component
    #[arg(long, short, value_name = "FILE")]
    pub(crate) output: PathBuf,
}

#[derive(Args)]
pub(crate) struct Bindings {
    /// The kind of plugin; for C and Go, kms is version 1 of the KMS interface, and for WIT it is
    /// version 2
    #[arg(long, value_name = "KIND", default_value = "key-provider")]
    pub(crate) kind: Kind,
    /// The language; wit is for a toolchain that generates its own bindings
    #[arg(long, value_name = "LANGUAGE", default_value = "c")]
    pub(crate) language: bindings::Language,
    /// Where to write plugin.h and plugin.c, the Go module, or the WIT files
    #[arg(value_name = "DIRECTORY")]
    pub(crate) directory: PathBuf,
}
