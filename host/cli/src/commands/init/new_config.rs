//! Writes a new `keyhost.hcl` from a template, and its passphrase file if it needs one.

use std::path::Path;
use std::{fs, path};

use keyhost_config::syntax::Syntax;
use keyhost_config::template::quote;
use keyhost_secrets::message::message;

use super::unsearched::{refuse_below_team_key, unsearched_parent};
use super::{check, chooses_key, gitignore, passphrase};
use crate::advice::CommandContext;
use crate::cli::{Global, Init, Kdf};
use crate::error::{Context, Result, UsageError, ensure};
use crate::files;

/// Writes a new configuration, which takes over from the `inherited` one. Returns a report.
pub(super) fn create_config(
    global: &Global,
    command: &Init,
    config: &Path,
    inherited: Option<&Path>,
    advice: &CommandContext,
) -> Result<String> {
    check_new_config(global, config)?;

    // Outside Git, keyhost does not search parent directories. A module below a team's
    // configuration then looks like a new project, and would get a passphrase that the team lacks.
    let unsearched = match inherited {
        Some(_) => None,
        None => unsearched_parent(config),
    };
    if let Some(parent) = &unsearched
        && !chooses_key(command)
        && global.named_config().is_none()
    {
        refuse_below_team_key(parent)?;
    }

    let parent = inherited.or(unsearched.as_deref());
    let mut report = write_config(command, config, advice)?;
    if let Some(parent) = parent {
        report += &format!("it overrides {} in this directory\n", files::shown(parent));
    }
    Ok(report)
}

fn check_new_config(global: &Global, config: &Path) -> Result<()> {
    // keyhost searches only for `keyhost.hcl`, so the user may have forgotten to name a JSON file.
    ensure!(
        global.named_config().is_some() || !config.with_extension("json").exists(),
        message!(
            "keyhost.json already exists",
            help = "pass `--config keyhost.json` to use it"
        )
    );

    if Syntax::of(config) == Syntax::Json {
        let message = message!(
            "`init` cannot write a JSON configuration",
            help = "choose a file name that does not end in .json"
        );
        return Err(UsageError::new(message).into());
    }

    let name = files::shown(config);
    ensure!(
        !config.is_symlink(),
        message!("{name} is a dangling symbolic link", help = "remove it")
    );
    Ok(())
}

/// Writes a configuration, its passphrase if it needs a new one, and the check of that. Returns a report.
fn write_config(command: &Init, config: &Path, advice: &CommandContext) -> Result<String> {
    let text = config_text(command, config)?;
    let needs_passphrase = command.recipients.is_none() && command.command.is_empty();

    let mut report = String::new();
    if needs_passphrase {
        report += &passphrase::create(config, advice)?;
    } else if command.recipients.is_none() {
        // The command may read an existing passphrase file, so keep that file out of Git.
        report += &passphrase::ignore_if_present(config)?;
    }

    let created = files::create(config, text.as_bytes(), 0o644);
    if created.is_err() && needs_passphrase && !config.exists() {
        // Nothing can have used the new passphrase, and the next attempt would refuse it.
        let _ = fs::remove_file(config.with_file_name(passphrase::FILE));
    }
    created?;
    if command.recipients.is_none() {
        report += &check::write_for_new(config)?;
    }

    let ignored = gitignore::report_ignored(config);
    Ok(format!("wrote {}\n{ignored}{report}", files::shown(config)))
}

/// Whether `config` is what this command writes, so that an interrupted run can be finished.
pub(super) fn is_repeated(command: &Init, config: &Path) -> bool {
    let (Ok(found), Ok(text)) = (files::read(config), config_text(command, config)) else {
        return false;
    };
    *found == text.as_bytes()
}

/// Fills in a template from this directory.
fn config_text(command: &Init, config: &Path) -> Result<String> {
    // This template has `recipients_file = SOURCE`. The parser refuses `--kdf` with recipients.
    if let Some(file) = &command.recipients {
        let path = recipients_path(file, files::parent(config))?;
        return Ok(include_str!("people.hcl").replace("SOURCE", &quote(&path)));
    }

    // In the other template, `SOURCE` is the attribute from which a variable gets the passphrase.
    let source = if command.command.is_empty() {
        format!("file = {}", quote(passphrase::FILE))
    } else {
        let words: Vec<_> = command.command.iter().map(|word| quote(word)).collect();
        format!("command = [{}]", words.join(", "))
    };
    let kdf = match command.kdf {
        None | Some(Kdf::Pbkdf2) => "pbkdf2",
        Some(Kdf::Argon2id) => "argon2id",
    };
    let template = include_str!("keyhost.hcl");
    Ok(template
        .replace("KDF", kdf)
        .replace("NAME", &passphrase::variable_name(config))
        .replace("SOURCE", &source))
}

/// The path of a valid recipients file, for a configuration in `directory`.
fn recipients_path(file: &str, directory: &Path) -> Result<String> {
    let path = if directory == Path::new(".") {
        file.to_owned()
    } else {
        // Make the path absolute, because a relative path in the configuration is resolved
        // against the configuration's directory, not the working directory.
        path::absolute(file)?.display().to_string()
    };

    check_recipients(&path, directory)?;
    Ok(path)
}

/// Validates the recipients file by loading it as the `age` provider will.
fn check_recipients(file: &str, directory: &Path) -> Result<()> {
    // A pipe, such as `/dev/stdin` or the `/dev/fd/63` of `<(…)`, could be read only once.
    ensure!(
        !Path::new(file).starts_with("/dev"),
        message!(
            "{file} is not a regular file",
            help = "save the public keys to a file, because keyhost reads them for every command"
        )
    );

    let age =
        keyhost_native::named("age").context("keyhost was built without the `age` feature")?;
    let attributes = [("recipients_file".to_owned(), file.into())];
    let settings = keyhost_providers::native::Settings {
        attributes: attributes.into_iter().collect(),
        directory: directory.to_owned(),
        ..Default::default()
    };
    age.configure(settings, &keyhost_providers::native::default_prompter())?;
    Ok(())
}
