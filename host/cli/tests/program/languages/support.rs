//! Shared helpers: the guest of each language, and configurations.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::{Arc, OnceLock};

use keyhost::key_provider::KeyProviders;
use keyhost::key_provider::metadata::Purpose;
use keyhost::key_provider::output::Output as Keys;
use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_policy::log::NoLog;
use keyhost_sandbox::component::cache::Cache;

use crate::support::{component, guest};

pub(crate) const KEYHOST: &str = env!("CARGO_BIN_EXE_keyhost");

/// The guests' sources.
pub(crate) const GUESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../guest-providers");

/// Each language, and the name of its `pbkdf2` guest.
const COMPONENTS: [(&str, &str); 5] = [
    ("Rust", "pbkdf2"),
    ("Go", "pbkdf2-go"),
    ("C", "pbkdf2-c"),
    ("Python", "pbkdf2-python"),
    ("JavaScript", "pbkdf2-javascript"),
];

/// The compile cache that the tests share.
pub(crate) const CACHE: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/cache");

/// The language and path of each pbkdf2 component.
pub(crate) fn built() -> &'static [(&'static str, PathBuf)] {
    static BUILT: OnceLock<Vec<(&str, PathBuf)>> = OnceLock::new();
    BUILT.get_or_init(|| Vec::from(COMPONENTS.map(|(language, name)| (language, guest(name)))))
}

/// Requests the keys of `key_provider.it.a`. `component_settings` goes into the `component` block,
/// and `attributes` into the `key_provider` block.
pub(crate) fn provide(
    path: &Path,
    component_settings: &str,
    attributes: &str,
    purpose: &Purpose,
) -> anyhow::Result<Keys> {
    let text = component("it", path, component_settings)
        + &format!("encryption {{\n key_provider \"it\" \"a\" {{\n{attributes}\n}}\n}}\n");
    let source = Source::new("keyhost.test".to_owned(), text);
    let config = Config::parse(source, Syntax::Hcl, Path::new("."), &Inputs::default());
    let config = config.expect("configuration");
    let cache = Cache::new(CACHE.into(), Box::new(|warning| panic!("{warning}")));
    let providers = KeyProviders::new(&config, cache, Arc::new(NoLog));
    Ok(providers.provide(&"key_provider.it.a".parse()?, purpose)?)
}

/// Runs a command, and panics with its whole output if it fails.
#[track_caller]
pub(crate) fn run(command: &mut Command) -> Output {
    let output = command.output().expect("command");
    assert!(
        output.status.success(),
        "{command:?}\n{}\n{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    output
}
