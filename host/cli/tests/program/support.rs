//! Shared test helpers: built guests, configurations and the keyhost program.

use std::fs;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::{Arc, Mutex};

use keyhost::key_provider::KeyProviders;
use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::source::{ConfigError, Source};
use keyhost_config::syntax::Syntax;
use keyhost_policy::log::{Level, LogSink};
use keyhost_sandbox::component::cache::Cache;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;

pub(crate) use keyhost_test_support::{Run, built_guest, component, guest, run, skipped, tool};

/// The `component` blocks of the `static`, `pbkdf2` and `xor` guests.
pub(crate) fn components() -> String {
    ["static", "pbkdf2", "xor"]
        .map(|name| component(name, &guest(name), ""))
        .concat()
}

/// Parses a configuration with the guests of [`components`] and the given `encryption` block body,
/// in HCL or JSON.
pub(crate) fn config(encryption: &str) -> Result<Config, ConfigError> {
    let (text, syntax) = if encryption.trim_start().starts_with(['{', '[']) {
        let entries = ["static", "pbkdf2", "xor"].map(|name| {
            let digest = Digest::of(&fs::read(guest(name)).expect("guest"));
            format!(
                "\"{name}\": {{\"path\": \"{}\", \"sha256\": \"{digest}\"}}",
                guest(name).display()
            )
        });
        let components = entries.join(", ");
        let text = format!("{{\"component\": {{{components}}}, \"encryption\": {encryption}}}");
        (text, Syntax::Json)
    } else {
        let text = format!("{}encryption {{\n{encryption}\n}}\n", components());
        (text, Syntax::Hcl)
    };
    parse(&text, syntax)
}

/// Parses a configuration with the guests of [`components`], and with the given `encryption` block
/// body in `TF_ENCRYPTION`.
pub(crate) fn config_in_environment(encryption: &str) -> Result<Config, ConfigError> {
    let source = Source::new("keyhost.test".to_owned(), components());
    let inputs = Inputs {
        encryption: Some(Secret::from(encryption.to_owned())),
        ..Inputs::default()
    };
    Config::parse(source, Syntax::Hcl, Path::new("."), &inputs)
}

pub(crate) fn parse(text: &str, syntax: Syntax) -> Result<Config, ConfigError> {
    let source = Source::new("keyhost.test".to_owned(), text.to_owned());
    Config::parse(source, syntax, Path::new("."), &Inputs::default())
}

/// A compile cache that all tests share.
pub(crate) fn cache() -> Cache {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("cache");
    Cache::new(directory, Box::new(|warning| panic!("{warning}")))
}

pub(crate) fn key_providers(config: &Config) -> KeyProviders<'_> {
    KeyProviders::new(config, cache(), Arc::new(keyhost_policy::log::NoLog))
}

/// Records the guests' log messages.
#[derive(Default)]
pub(crate) struct Recorded(pub(crate) Mutex<Vec<String>>);

impl LogSink for Recorded {
    fn record(&self, _: &str, _: Level, message: &str) {
        self.0.lock().expect("log").push(message.to_owned());
    }
}

/// Reads a JSON array from a file in `tests/data`.
pub(crate) fn data(name: &str) -> Vec<serde_json::Value> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/data")
        .join(name);
    let text = fs::read(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_json::from_slice(&text).expect(name)
}

/// The built program, with a cleared environment and the shared compile cache.
pub(crate) fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_keyhost"));
    command.env_clear().env(
        "KEYHOST_CACHE_DIR",
        Path::new(env!("CARGO_TARGET_TMPDIR")).join("cache"),
    );
    command
}

/// Assembles a core module, and writes its component to `output`.
pub(crate) fn componentize(wat: &str, output: &Path) {
    let module = output.with_extension("core");
    fs::write(&module, wat::parse_str(wat).expect("WAT")).expect("write");

    let mut command = program();
    command.arg("componentize").arg(module);
    run(command.arg("--output").arg(output), b"").expect_success();
}

/// The program's peak resident set size, in bytes. Returns `None` after the child has exited, and
/// before its `execve` call, when it still has its parent's memory.
pub(crate) fn peak_memory(child: &Child) -> Option<usize> {
    memory(child, ["VmHWM:"]).map(|[peak]| peak)
}

/// As [`peak_memory`], without the program's code, whose size depends on the build.
pub(crate) fn peak_data(child: &Child) -> Option<usize> {
    memory(child, ["VmHWM:", "RssFile:"]).map(|[peak, code]| peak.saturating_sub(code))
}

fn memory<const N: usize>(child: &Child, fields: [&str; N]) -> Option<[usize; N]> {
    let status = fs::read_to_string(format!("/proc/{}/status", child.id())).ok()?;
    // Only root can read `/proc/PID/exe`, because keyhost disables core dumps.
    if !status.starts_with("Name:\tkeyhost\n") {
        return None;
    }
    let mut sizes = [0; N];
    for (size, field) in sizes.iter_mut().zip(fields) {
        let line = status.lines().find(|line| line.starts_with(field))?;
        let kibibytes = line.split_whitespace().nth(1)?;
        *size = kibibytes.parse::<usize>().ok()? * 1024;
    }
    Some(sizes)
}
