//! Arguments, options and their help.

mod authors;
mod compliance;
mod credentials;
mod modules;
#[cfg(feature = "oci")]
pub(crate) mod oci;
mod state;
mod values;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
use keyhost::recovery::RecoveryIdentity;
use keyhost::tofu::{Callback, OtherMethod};
use keyhost_config::reference::Address;
use keyhost_policy::kind::PluginKind;

use crate::error::EXIT_CODES;
pub(crate) use authors::{Bindings, Componentize, New};
pub(crate) use compliance::{Compliance, ReportFormat};
pub(crate) use credentials::{Credentials, CredentialsCommand, Install};
pub(crate) use modules::{Modules, Rekey, Status};
pub(crate) use state::{
    Destination, State, StateDecrypt, StateEncrypt, StateFiles, StateInspect, StateRotate,
    StateTextconv, StateVerify,
};
pub(crate) use values::Format;
use values::parse_method;

/// Has the program complete a command line, for a shell.
pub(crate) const COMPLETION_VARIABLE: &str = "_KEYHOST_COMPLETE";

/// Encrypts OpenTofu states and plans with keys from sandboxed key providers.
#[derive(Parser)]
#[command(name = "keyhost", version, after_help = EXIT_CODES, max_term_width = 100)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Options of every command.
#[derive(Clone, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Global {
    /// The configuration: a file in HCL or, where its name ends in .json, in
    /// JSON, or the directory of an OpenTofu module with a keyhost.hcl in it;
    /// - is standard input [default: the nearest keyhost.hcl in the repository] [env: KEYHOST_CONFIG]
    #[arg(long, global = true, value_name = "PATH")]
    pub(crate) config: Option<PathBuf>,
    /// Set a variable. Other users can see the value while keyhost runs: for
    /// secrets, use KEYHOST_VAR_NAME or --var-file
    #[arg(long, global = true, value_name = "NAME=VALUE")]
    pub(crate) var: Vec<String>,
    /// A file of variables' values, in HCL or JSON
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) var_file: Vec<PathBuf>,
    /// Decrypt with the private key of a recipient in the `recovery` block
    #[arg(long, global = true, value_name = "FILE")]
    #[arg(value_parser = PathBufValueParser::new().map(RecoveryIdentity::from_file))]
    pub(crate) recovery_identity: Option<RecoveryIdentity>,
    /// The lowest level of component messages to show
    #[arg(long, global = true, value_name = "LEVEL", default_value = "warn")]
    pub(crate) log: LogLevel,
    /// Where compiled components are kept [default: ~/.cache/keyhost] [env: KEYHOST_CACHE_DIR]
    #[arg(long, global = true, value_name = "DIRECTORY")]
    pub(crate) cache_dir: Option<PathBuf>,
    /// Whether messages are coloured
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(crate) color: clap::ColorChoice,
}

/// How much of components' messages is shown.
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
    /// Set up encryption for the module in the working directory
    Init(Init),
    /// Check configuration, components, variables and storage, and say what to do
    Doctor,
    /// Print the metadata of a key provider and, with --reveal, its keys, as JSON
    Provide(Provide),
    /// Speak OpenTofu's external key provider protocol on standard input and
    /// output
    External(External),
    /// Show what a component is, wants and declares
    Inspect(Inspect),
    /// List the components and key providers that come with keyhost
    Components,
    /// Write the digests of components into the configuration
    Pin(Pin),
    #[cfg(feature = "oci")]
    #[command(flatten)]
    Oci(oci::Oci),
    /// Compile components into the cache, before they are first needed
    #[cfg(feature = "compiler")]
    Precompile(Precompile),
    /// Work with encrypted states and plans
    #[command(subcommand)]
    State(State),
    /// Show how the states of modules are encrypted, and who can read them
    Status(Status),
    /// Re-encrypt the states of modules in their backends, with a new key
    Rekey(Rekey),
    /// Keep tokens for hosts, by Terraform's and OpenTofu's credentials helper
    /// protocol
    Credentials(Credentials),
    /// Run tofu with its state encrypted, or any command with ephemeral values
    Exec(Exec),
    /// Judge components: OpenTofu's compliance suite, and secrecy, limits and
    /// hostile metadata
    Compliance(Compliance),
    /// Create a component project in the language of your choice
    New(New),
    /// Generate C or Go bindings for the plugin API
    Bindings(Bindings),
    /// Turn a core WebAssembly module into a component
    Componentize(Componentize),
    /// List where keyhost differs from OpenTofu on purpose
    Differences,
    /// Print a shell's completions
    Completions(Completions),
    /// Print the manual page
    Man,
    /// Alias for the commands of terraform-provider-keyhost
    #[command(hide = true)]
    Terraform {
        /// The plugin's command
        #[arg(value_parser = ["dev-overrides", "docs"])]
        command: String,
    },
}

#[derive(Args)]
pub(crate) struct Init {
    /// Print the settings that make tofu ask keyhost for keys, and write no files: hcl is a
    /// terraform block, env the value of TF_ENCRYPTION, guard the file keyhost_override.tofu
    #[arg(long, value_name = "FORM", conflicts_with = "command")]
    pub(crate) print: Option<InitPrint>,
    /// Encrypt to the SSH or age recipients in FILE instead of a passphrase
    #[arg(long, value_name = "FILE", conflicts_with_all = ["command", "print"])]
    pub(crate) recipients: Option<String>,
    /// The function that derives keys from the passphrase [default: pbkdf2, which OpenTofu also has]
    #[arg(long, conflicts_with_all = ["recipients", "print"])]
    pub(crate) kdf: Option<Kdf>,
    /// Do not write keyhost_override.tofu, which makes tofu fail without `keyhost exec`
    #[arg(long, conflicts_with = "print")]
    pub(crate) no_guard: bool,
    /// The program that prints the passphrase, and its arguments [default: a new
    /// passphrase in a file]
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

/// A bundled key provider that takes a passphrase.
#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Kdf {
    Pbkdf2,
    Argon2id,
}

/// How a block is printed.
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
    /// Stored metadata to decrypt with: a JSON object of metadata by key, as in
    /// this command's output; - is standard input
    #[arg(long, value_name = "FILE", conflicts_with = "state")]
    pub(crate) metadata: Option<PathBuf>,
    /// An encrypted state whose metadata to decrypt with
    #[arg(long, value_name = "FILE")]
    pub(crate) state: Option<PathBuf>,
    /// Show the keys, in hexadecimal
    #[arg(long)]
    pub(crate) reveal: bool,
    /// Say how the keys would be made, and make none
    #[arg(long, conflicts_with = "reveal")]
    pub(crate) explain: bool,
}

#[derive(Args)]
pub(crate) struct External {
    /// The key provider: key_provider.TYPE.NAME
    #[arg(required = true, value_parser = |text: &str| Address::parse(PluginKind::KeyProvider, text))]
    pub(crate) address: Option<Address>,
    /// Fail with an explanation after this time; tofu stops a key provider after 60s
    #[arg(long, value_name = "TIME", default_value = "55s", value_parser = values::parse_time)]
    pub(crate) time_limit: Duration,
    /// A call from the TF_ENCRYPTION that `keyhost exec` generates
    #[arg(long, hide = true, conflicts_with = "address")]
    pub(crate) keyhost_call: Option<Callback>,
}

#[derive(Args)]
pub(crate) struct Inspect {
    /// The component: a file, or the type of one that comes with keyhost
    #[arg(value_name = "WASM")]
    pub(crate) path: PathBuf,
    /// Output format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) format: Format,
}

#[derive(Args)]
pub(crate) struct Pin {
    /// The components to pin [default: all]
    #[arg(value_name = "TYPE")]
    pub(crate) components: Vec<String>,
}

#[cfg(feature = "compiler")]
#[derive(Args)]
pub(crate) struct Precompile {
    /// The components to compile [default: all]
    #[arg(value_name = "TYPE")]
    pub(crate) components: Vec<String>,
}

#[derive(Args)]
pub(crate) struct Exec {
    /// Ephemeral resources for the command, opened in this order, renewed while it runs and
    /// closed after: ephemeral_resource.TYPE.NAME
    #[arg(
        value_name = "ADDRESS",
        value_parser = parse_resource
    )]
    pub(crate) addresses: Vec<Address>,
    /// A variable of the command, and the value that it gets: an output, or ADDRESS.output
    #[arg(long, value_name = "NAME=OUTPUT", value_parser = parse_variable)]
    pub(crate) env: Vec<(String, String)>,
    /// Pass all values in a file in memory, as JSON, in place of variables;
    /// KEYHOST_VALUES is its path
    #[arg(long, conflicts_with = "env")]
    pub(crate) file_descriptor: bool,
    /// Have tofu read states that another method encrypted, and encrypt them with the next
    /// change: unencrypted, a method of the module (method.TYPE.NAME), or opentofu (OpenTofu's
    /// own key provider with the configured settings; this gives tofu the passphrase)
    #[arg(long, value_name = "METHOD", value_parser = parse_method, conflicts_with = "migrate_to")]
    pub(crate) migrate_from: Option<OtherMethod>,
    /// The way back: have tofu write states with this method
    #[arg(long, value_name = "METHOD", value_parser = parse_method)]
    pub(crate) migrate_to: Option<OtherMethod>,
    /// Keep KEYHOST_VAR_NAME and sensitive TF_VAR_NAME in the command's environment
    #[arg(long)]
    pub(crate) keep_env: bool,
    /// Hold the leases for another keyhost
    #[arg(long, hide = true)]
    pub(crate) keep: bool,
    /// End with the first signal, for another keyhost
    #[arg(long, hide = true)]
    pub(crate) witness: bool,
    /// The command and its arguments
    #[arg(last = true, required_unless_present_any = ["keep", "witness"], value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

fn parse_resource(text: &str) -> Result<Address, String> {
    let address = Address::parse(PluginKind::EphemeralResource, text);
    address.map_err(|error| format!("{error}; a command comes after --"))
}

fn parse_variable(text: &str) -> Result<(String, String), &'static str> {
    match text.split_once('=') {
        Some((name, output)) if !name.is_empty() && !output.is_empty() => {
            Ok((name.to_owned(), output.to_owned()))
        }
        _ => Err("it has the form NAME=OUTPUT"),
    }
}

#[derive(Args)]
pub(crate) struct Completions {
    /// The shell
    pub(crate) shell: Shell,
}
