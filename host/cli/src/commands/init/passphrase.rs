//! The generated passphrase: a file beside the configuration, which must stay out of Git.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use keyhost_config::paths::canonical;
use keyhost_git::is_listed_by_git;
use keyhost_secrets::crypto::random;
use keyhost_secrets::message::{command, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::{env_path, file};
use keyhost_tofu::defaults;
use keyhost_tofu::unit::nested_configs;
use zeroize::Zeroizing;

use super::gitignore;
use crate::advice::CommandContext;
use crate::error::{Context, Error, Result, ensure};
use crate::files;

/// The name of the passphrase file.
pub(super) const FILE: &str = gitignore::PASSPHRASE;

/// Where the copies of generated passphrases are, below the user's data directory.
const COPIES: &str = "keyhost/passphrases";

/// The length of a new passphrase before it is encoded, in bytes.
const LENGTH: usize = 32;

/// The most that is read of another configuration, in bytes.
const MAXIMUM_CONFIG_SIZE: usize = 16 << 20;

/// The name of the variable for the passphrase of a new configuration: `passphrase`, or else one
/// such as `passphrase_prod`, after its directory.
///
/// `KEYHOST_VAR_passphrase` sets that variable in every configuration that has it. In a clone without
/// passphrase files, one environment's value would encrypt another's first state. So no other
/// `keyhost.hcl` in the repository may have the name.
pub(super) fn variable_name(config: &Path) -> String {
    let directory = canonical(files::parent(config));
    let own = directory.join(config.file_name().unwrap_or_default());
    let top = directory.ancestors().find(|top| top.join(".git").exists());
    let others: Vec<_> = top
        .into_iter()
        .flat_map(|top| [nested_configs(top), vec![top.join(defaults::CONFIG)]].concat())
        .filter(|other| *other != own)
        .flat_map(|other| file::read(&other, MAXIMUM_CONFIG_SIZE))
        .collect();

    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let mut taken = BTreeSet::new();
    for text in &others {
        let words: Vec<_> = text
            .split(|byte| !is_in_name(byte))
            .filter(|word| !word.is_empty())
            .collect();
        let blocks = words.windows(2).filter(|pair| pair[0] == b"variable");
        taken.extend(blocks.map(|pair| pair[1]));
    }

    // The name has to work in a shell, after `KEYHOST_VAR_`.
    let suffix = directory.file_name().unwrap_or_default().to_string_lossy();
    let suffix = suffix.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    ["passphrase".to_owned(), format!("passphrase_{suffix}")]
        .into_iter()
        .chain((2..=u32::MAX).map(|number| format!("passphrase_{suffix}_{number}")))
        .find(|name| !taken.contains(name.as_bytes()))
        .unwrap_or_default()
}

/// Generates a passphrase file beside the configuration, and returns a report.
pub(super) fn create(config: &Path, advice: &CommandContext) -> Result<String> {
    let secret = config.with_file_name(FILE);
    // Never reuse an existing file: it may have come with the module, in which case it is not
    // secret.
    ensure!(
        fs::symlink_metadata(&secret).is_err(),
        message!(
            "{} already exists, and states may be encrypted with it",
            files::shown(&secret),
            help = "to keep using it, run `{}`; if it came with the repository, it is not secret, so move it away",
            advice.command(&command!("init -- cat {FILE}"))
        )
    );

    // Add the file to .gitignore before creating it, so that it can never be committed by accident.
    let ignored = ignore(config)?;
    let bytes = Secret::new(random::bytes(LENGTH)?);
    let text = Zeroizing::new(hex::encode(bytes.expose()) + "\n");
    let copy = keep_copy(config, &text).map_err(|error| {
        Error::from(message!(
            "cannot keep a copy of the passphrase outside the checkout",
            causes = error.layers(),
            help = "set XDG_DATA_HOME to a directory that you can write"
        ))
    })?;
    files::create(&secret, text.as_bytes(), 0o600)?;

    let name = files::shown(&secret);
    Ok(format!(
        "wrote {name}: back it up, since the state cannot be decrypted without it\nkept a copy in {}\n{ignored}",
        files::shown(&copy)
    ))
}

/// Saves the passphrase in the data directory, because `git clean -xdf` deletes an ignored file.
/// States may still need an earlier passphrase of the same directory, so no copy is replaced.
fn keep_copy(config: &Path, text: &str) -> Result<PathBuf> {
    let original = canonical(files::parent(config));
    let directory = env_path::data_home()
        .context("HOME is not set")?
        .join(COPIES)
        .join(original.trim_prefix("/"));
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&directory)
        .with_context(|| format!("{} cannot be created", files::shown(&directory)))?;

    let copy = (1..=u32::MAX)
        .map(|number| directory.join(format!("{FILE}.{number}")))
        .find(|copy| fs::symlink_metadata(copy).is_err())
        .context("there are too many copies")?;
    files::create(&copy, text.as_bytes(), 0o600)?;
    Ok(copy)
}

/// Adds the passphrase file to the `.gitignore` beside `config`, and returns a report. Fails if Git
/// already tracks the file.
fn ignore(config: &Path) -> Result<String> {
    let secret = config.with_file_name(FILE);
    ensure!(
        !is_tracked(&secret),
        message!(
            "{} is tracked by git",
            files::shown(&secret),
            help = "run `git rm --cached {}` first",
            files::in_shell(&secret)
        )
    );

    gitignore::append(config, FILE)
}

/// Keeps the passphrase file out of git, if it exists.
pub(super) fn ignore_if_present(config: &Path) -> Result<String> {
    if config.with_file_name(FILE).exists() {
        ignore(config)
    } else {
        Ok(String::new())
    }
}

/// Whether git tracks a file, in which case `.gitignore` has no effect on it.
fn is_tracked(path: &Path) -> bool {
    is_listed_by_git(path, &["--cached"])
}
