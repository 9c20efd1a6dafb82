pub(super) mod guard;
pub(super) mod passphrase;

mod print;

use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use keyhost::defaults;
use keyhost::tofu::{self, Form};
use keyhost_config::syntax::Syntax;
use keyhost_config::target::TargetName;
use keyhost_secrets::shown_text::is_harmless;

use crate::cli::{Global, Init, Kdf};
use crate::error::UsageError;
use crate::files;

/// Writes what a module needs, and says what it did. What is there stays.
pub(crate) fn run(global: &Global, command: &Init) -> anyhow::Result<()> {
    if let Some(form) = command.print {
        return print::run(global, form);
    }
    let spaced = |word: &String| command.command.len() == 1 && word.contains(' ');
    if command
        .command
        .iter()
        .any(|word| word.is_empty() || spaced(word))
    {
        let message = "the passphrase command is a single quoted argument\n\
             help: pass the program and each argument separately, as in `-- op read …`";
        return Err(UsageError(message.to_owned()).into());
    }
    let config = own_config(global);
    let keyhost = invocation(global, &config);
    let name = files::shown(&config);
    let mut report = String::new();
    let names_no_key =
        command.command.is_empty() && command.recipients.is_none() && command.kdf.is_none();
    let inherited = global.config_path();
    let inherits = inherited != config && inherited.is_file();
    if config.exists() {
        ensure!(
            names_no_key,
            "{name} already exists\n\
             help: to change keys, add a new method, keep the old one as a fallback, and run `keyhost rekey`; remove the file only if nothing is encrypted yet"
        );
        let found = global.load_config()?;
        tofu::standalone(&found, files::parent(&config), &[], Form::Environment)?;
        ensure!(
            !tofu::is_unencrypted(&found, &TargetName::State),
            "{name} already exists, and does not encrypt states\n\
             help: change the method in its `state` block, or remove the file"
        );
        report += &format!(
            "kept the existing {name}; if it came with the repository, review it before use\n"
        );
        report += &passphrase::hide(&config)?;
        for file in found.secret_files().filter(|file| !file.exists()) {
            let file = files::shown(file);
            report += &format!("{file} is missing; get a copy from a team member\n");
        }
    } else if inherits && names_no_key && global.load_config()?.has_target(&TargetName::State) {
        // A new passphrase would lock out everyone who shares the inherited configuration.
        report += &format!(
            "this directory already uses {}; for a separate passphrase, pass `--kdf pbkdf2`\n",
            files::shown(&inherited)
        );
    } else {
        ensure!(
            global.named_config().is_some() || !config.with_extension("json").exists(),
            "keyhost.json already exists\nhelp: pass `--config keyhost.json` to use it"
        );
        if Syntax::of(&config) == Syntax::Json {
            let message = "`init` cannot write a JSON configuration\n\
                 help: choose a file name that does not end in .json";
            return Err(UsageError(message.to_owned()).into());
        }
        ensure!(
            !config.is_symlink(),
            "{name} is a dangling symbolic link\nhelp: remove it"
        );
        let recipients = command.recipients.as_ref();
        let recipients = recipients.map(|file| match files::parent(&config) {
            here if here == Path::new(".") => Ok(file.clone()),
            // The configuration's paths begin in its own directory.
            _ => std::path::absolute(file).map(|path| path.display().to_string()),
        });
        let recipients = recipients.transpose()?;
        if let Some(recipients) = &recipients {
            check_recipients(recipients, files::parent(&config))?;
        }
        let template = include_str!("init/keyhost.hcl");
        let (text, source, kept) = match (&recipients, command.command.is_empty()) {
            (Some(recipients), _) => (
                include_str!("init/people.hcl"),
                quoted(recipients),
                String::new(),
            ),
            (None, true) => (
                template,
                format!("file = {}", quoted(passphrase::FILE)),
                passphrase::make(&config, &keyhost)?,
            ),
            (None, false) => {
                let words: Vec<_> = command.command.iter().map(|word| quoted(word)).collect();
                let source = format!("command = [{}]", words.join(", "));
                // It may be what the command reads.
                (template, source, passphrase::hide(&config)?)
            }
        };
        let kdf = match command.kdf {
            None | Some(Kdf::Pbkdf2) => "pbkdf2",
            Some(Kdf::Argon2id) => "argon2id",
        };
        let text = text.replace("KDF", kdf).replace("SOURCE", &source);
        files::create(&config, text.as_bytes(), 0o644)?;
        report += &format!("wrote {name}\n{kept}");
        if inherits {
            report += &format!(
                "it overrides {} in this directory\n",
                files::shown(&inherited)
            );
        }
    }
    report += &guard::install_chosen(&config, &command.guards)?;
    if command.recipients.is_some() {
        report += &format!("\nTo check your access:\n  {keyhost} doctor\n");
    }
    files::print(report + &next_steps(&config, &keyhost))
}

/// What a command to paste begins with.
pub(super) fn invocation(global: &Global, config: &Path) -> String {
    let keyhost = match (&global.config, config.file_name()) {
        (Some(_), Some(name)) => format!("keyhost --config {}", files::in_shell(name.as_ref())),
        _ => "keyhost".to_owned(),
    };
    // There `tofu` has to run, too.
    match files::parent(config) {
        here if here == Path::new(".") => keyhost,
        there => format!("cd {} && {keyhost}", files::in_shell(there)),
    }
}

/// Says how to encrypt the module beside `config`.
pub(super) fn next_steps(config: &Path, keyhost: &str) -> String {
    match guard::own_method(config) {
        Some(method) => format!(
            "
This module has its own `encryption` block. To move its state to keyhost, run once:
  {keyhost} exec --migrate-from {method} -- tofu apply
Then delete that block, and make tofu fail without `keyhost exec`:
  {keyhost} init
"
        ),
        None => format!(
            "
To encrypt this module's state and plans:
  {keyhost} exec -- tofu apply
If it already has an unencrypted state, run this once instead:
  {keyhost} exec --migrate-from unencrypted -- tofu apply
"
        ),
    }
}

/// The configuration that is written, or that was.
pub(super) fn own_config(global: &Global) -> PathBuf {
    let config = global
        .named_config()
        .unwrap_or_else(|| defaults::CONFIG.into());
    match config.is_dir() {
        true => config.join(defaults::CONFIG),
        false => config,
    }
}

/// Reads the public keys, as each call will.
fn check_recipients(file: &str, directory: &Path) -> anyhow::Result<()> {
    ensure!(
        !Path::new(file).starts_with("/dev"),
        "{file} is not a regular file\n\
         help: save the public keys to a file, because keyhost reads them for every command"
    );
    let age =
        keyhost_native::named("age").context("keyhost was built without the `age` feature")?;
    let attributes = [("recipients_file".to_owned(), file.into())];
    age.configure(keyhost_native::Settings {
        attributes: attributes.into_iter().collect(),
        directory: directory.to_owned(),
        ..Default::default()
    })?;
    Ok(())
}

/// A text in HCL.
pub(super) fn quoted(text: &str) -> String {
    in_quotes(&text.replace("${", "$${").replace("%{", "%%{"))
}

/// A text for the clients' own settings, which have no templates.
pub(crate) fn in_quotes(text: &str) -> String {
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"");
    let mut quoted = String::from("\"");
    for character in escaped.chars() {
        match is_harmless(character) {
            true => quoted.push(character),
            false => quoted += &format!("\\U{:08x}", u32::from(character)),
        }
    }
    quoted + "\""
}
