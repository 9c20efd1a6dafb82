//! `keyhost state`: the commands on encrypted files.

mod batch;
mod inspect;
mod rewrite;

use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_config::target::TargetName;
use keyhost_keys::state::StateEncryption;
use keyhost_keys::state::indent::write_indented;
use keyhost_secrets::message::{command, message};
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_states::envelope;
use keyhost_states::envelope::{Contents, Kind};
use keyhost_tofu::state_files::{FileKeys, FileOptions, Verified};
use serde_json::{Value, json};

use crate::cli::{
    Destination, Global, Search, State, StateDecrypt, StateEncrypt, StateFiles, StateRotate,
    StateTextconv, StateVerify,
};
use crate::error::{Context, Result, ensure};
use crate::global::unwrap_config_error;
use crate::{error, files, stderr};
use batch::{Batch, with_bytes};

/// Runs the selected subcommand.
pub(crate) fn run(global: &Global, command: &State) -> Result<()> {
    let for_files = |files: &StateFiles| match files.target {
        Some(TargetName::Remote(_) | TargetName::Storage) => global.clone(),
        _ => global.searching(Search::States),
    };

    match command {
        State::Inspect(command) => inspect::run(command),
        State::Decrypt(command) => decrypt(&for_files(&command.files), command),
        State::Encrypt(command) => encrypt(&for_files(&command.files), command),
        State::Rotate(command) => rotate(&for_files(&command.files), command),
        State::Textconv(command) => textconv(&global.searching(Search::States), command),
        State::Verify(command) => verify(&for_files(&command.files), command),
    }
}

/// Decrypts states and plans.
fn decrypt(global: &Global, command: &StateDecrypt) -> Result<()> {
    let files = &command.files;
    let destination = &command.destination;
    rewrite::run(
        global,
        files,
        destination,
        "decrypted",
        |keys, bytes, paths| keys.decrypt(bytes, paths).map_err(unwrap_config_error),
    )
}

/// Encrypts states and plans.
fn encrypt(global: &Global, command: &StateEncrypt) -> Result<()> {
    let files = &command.files;
    let destination = &command.destination;
    if command.check {
        return batch::check(files, None, "encrypted", |path| {
            // `tofu` leaves an empty file when it moves a state to another backend.
            let bytes = files::read(path)?;
            if bytes.is_empty() && !files::is_standard_stream(path) {
                return Ok(true);
            }
            envelope::is_encrypted(bytes)
                .with_context(|| format!("{} cannot be checked", files::name(path)))
        });
    }

    let global = &Global {
        allows_new_readers: command.allow_new_readers,
        allows_new_passphrase: command.allow_new_passphrase,
        ..global.clone()
    };
    rewrite::run(
        global,
        files,
        destination,
        "encrypted",
        |keys, bytes, paths| {
            let (sealed, outcome) = keys.encrypt(bytes, paths).map_err(unwrap_config_error)?;
            // `--in-place` skips encrypted files, so that an interrupted command can be repeated.
            ensure!(
                outcome.is_changed || destination.in_place,
                message!(
                    "the file is already encrypted",
                    help = "to re-encrypt it with a new key, use `{}`",
                    command!("state rotate")
                )
            );
            Ok((sealed, outcome))
        },
    )
}

/// Re-encrypts states and plans in place.
fn rotate(global: &Global, command: &StateRotate) -> Result<()> {
    let files = &command.files;
    if command.check {
        return check_rotation(global, files);
    }

    let global = &Global {
        allows_new_readers: command.allow_new_readers,
        ..global.changing(&command.passphrase)?
    };
    let destination = Destination {
        output: None,
        in_place: true,
    };
    rewrite::run(
        global,
        files,
        &destination,
        "rotated",
        |keys, bytes, paths| keys.rotate(bytes, paths).map_err(unwrap_config_error),
    )
}

/// Lists the files that need rotation, and fails if there are any.
fn check_rotation(global: &Global, files: &StateFiles) -> Result<()> {
    let config = global.load_config()?;
    let options = file_options(global, files, &files.files, None);

    with_keys(global, &config, options, |keys| {
        batch::check(files, Some(&config), "up to date", |path| {
            with_bytes(path, "cannot be checked", |bytes| {
                Ok(!keys.needs_rotation(bytes).map_err(unwrap_config_error)?)
            })
        })
    })
}

/// Prints a state for `git diff`. Git aborts if the converter fails, so a state that cannot be
/// decrypted causes only a warning, and its digest is printed instead.
fn textconv(global: &Global, command: &StateTextconv) -> Result<()> {
    let bytes = files::read(&command.file)?;
    let print = |json: &[u8]| files::print_with(&|writer| write_indented(json, writer));

    let Ok(contents @ Contents::Encrypted(_)) = Contents::of(bytes.clone()) else {
        return print(&bytes);
    };
    match decrypt_state(global, contents) {
        Ok(plaintext) => print(plaintext.expose()),
        Err(error) => {
            let name = files::name(&command.file);
            stderr::warning(&message!(
                "cannot decrypt {name}",
                cause = error::explain(&error)
            ));
            let digest = hex::encode(Digest::of(&bytes).as_bytes());
            files::print(format!("encrypted state, SHA-256 {digest}\n"))
        }
    }
}

fn decrypt_state(global: &Global, contents: Contents) -> Result<Secret> {
    let config = global.load_config()?;
    let providers = global.key_providers(&config);
    let encryption = StateEncryption::new(config.target(&TargetName::State)?, &providers);
    Ok(encryption.open(contents, Kind::State)?.plaintext)
}

/// Reports which method decrypts each file.
fn verify(global: &Global, command: &StateVerify) -> Result<()> {
    let files = &command.files;
    let mut batch = Batch::new(&files.files, files.jobs)?;
    let config = global.load_config()?;
    batch.tune_for(&config);
    let options = file_options(global, files, &files.files, None);

    with_keys(global, &config, options, |keys| {
        let results = batch.map(|path| {
            with_bytes(path, "cannot be verified", |bytes| {
                let verified = keys.verify(bytes, path).map_err(unwrap_config_error)?;
                Ok(describe(path, &verified))
            })
        });
        batch.report(command.format, "", results)
    })
}

/// A file's line in the output of `state verify`, as text and as JSON.
fn describe(path: &Path, verified: &Verified) -> (String, Value) {
    let Verified { target, method, .. } = verified;
    let how = if !verified.is_encrypted {
        "in the clear, as allowed by"
    } else if verified.by_fallback {
        "opened by the fallback"
    } else {
        "opened by"
    };

    let text = format!("{}: {target}, {how} {method}\n", files::name(path));
    let entry = json!({
        "file": path.display().to_string(),
        "target": target.to_string(),
        "encrypted": verified.is_encrypted,
        "method": method,
        "fallback": verified.by_fallback,
    });
    (text, entry)
}

fn file_options<'a>(
    global: &'a Global,
    files: &'a StateFiles,
    inputs: &'a [PathBuf],
    output: Option<&'a Path>,
) -> FileOptions<'a> {
    FileOptions {
        inputs,
        output,
        target: files.target.as_ref(),
        config: global.config_path(),
        names_config: global.named_config().is_some(),
        workspace: global.workspace(),
        old_secrets: global.old_secrets.as_deref(),
        confirm: |question| stderr::is_interactive() && stderr::confirm(question).unwrap_or(false),
    }
}

/// Calls `work` with the keys of the configuration, and those of any `--old-passphrase`.
fn with_keys(
    global: &Global,
    config: &Config,
    options: FileOptions<'_>,
    work: impl FnOnce(&FileKeys<'_>) -> Result<()>,
) -> Result<()> {
    let providers = global.key_providers(config);
    let old_config = options
        .old_secrets
        .map(|secrets| secrets.required_config(&providers, options.passphrase_target()))
        .transpose()?;
    let old = old_config.as_ref().map(|old| global.old_key_providers(old));

    work(&FileKeys::new(options, &providers, old.as_ref()))
}
