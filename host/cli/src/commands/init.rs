//! `keyhost init`: sets up encryption for a directory, and prints the next steps.
//!
//! It writes a `keyhost.hcl`, a passphrase file if that needs one, its [`check`], and the [`guard`]
//! files, which make `tofu` fail when it runs without keyhost. `--print` only prints settings for `tofu`.
//!
//! A new key would not decrypt existing states, so `init` must not replace a key by accident. It writes one
//! only in the last [`Case`], and refuses even then if the directory seems to have had a key.

pub(super) mod check;
pub(super) mod gitignore;
pub(super) mod guard;
pub(super) mod lists;
mod new_config;
mod next_steps;
pub(super) mod passphrase;
mod print;
pub(super) mod unsearched;

use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Advice, Message, advice, command, message};
use keyhost_tofu as tofu;
use keyhost_tofu::{Form, defaults, unit};

use crate::cli::{Global, Guards, Init, Search};
use crate::error::{Result, UsageError, bail, ensure};
use crate::global::{lost_config, missing_configs};
use crate::{advice, files, stderr};
use new_config::{create_config, is_repeated};

pub(super) use next_steps::{Run, next_steps};

/// Where the directory's key comes from. The first case that fits applies.
enum Case {
    /// This parent's configuration has the key of the directory's states, and the user has not
    /// [chosen](chooses_key) another.
    Shared(PathBuf),
    /// Only directories below this one have a key, and the user has not chosen one. None is added.
    OnlyBelow,
    /// The directory has its own configuration.
    Kept,
    /// A new configuration is written. It overrides this parent's, if there is one.
    Created(Option<PathBuf>),
}

impl Case {
    /// `config` is this directory's file, whether or not it exists.
    fn of(global: &Global, command: &Init, config: &Path) -> Result<Self> {
        // The search finds a parent's file if `config` is missing, or has no `state` or `plan` block.
        let parent = Some(global.config_path()).filter(|path| path != config && path.is_file());

        if !chooses_key(command) {
            if let Some(parent) = &parent
                && global.load_config()?.has_target(&TargetName::State)
            {
                return Ok(Self::Shared(parent.clone()));
            }
            if has_keys_only_below(global, config) {
                return Ok(Self::OnlyBelow);
            }
        }

        Ok(if config.exists() {
            Self::Kept
        } else {
            Self::Created(parent)
        })
    }
}

pub(crate) fn run(global: &Global, command: &Init) -> Result<()> {
    let global = &global.searching(Search::States);
    if let Some(form) = command.print {
        return print::print(global, form);
    }
    check_passphrase_command(&command.command)?;

    let config = own_config(global);
    let advice = advice::current().beside(&config);
    let case = Case::of(global, command, &config)?;
    if !config.exists() {
        check_missing_config(global, command, &config, &case)?;
    }

    let run = if matches!(case, Case::Created(_)) || !guard::has_any(global) {
        Run::First
    } else {
        Run::Later
    };

    let mut report = Advice::from(match &case {
        // A new passphrase would lock out everyone who shares the parent's configuration.
        Case::Shared(parent) => format!(
            "this directory already uses {}; for a separate passphrase, pass `--kdf pbkdf2`\n",
            files::shown(parent)
        ),
        Case::OnlyBelow => {
            "kept the configurations below this directory; for a passphrase here too, pass `--kdf pbkdf2`\n".to_owned()
        }
        Case::Kept => keep_config(global, command, &config)?,
        Case::Created(parent) => create_config(global, command, &config, parent.as_deref(), &advice)?,
    });

    let used = match &case {
        Case::Shared(parent) => Some(parent.as_path()),
        Case::OnlyBelow => None,
        Case::Kept | Case::Created(_) => Some(config.as_path()),
    };
    protect(global, used, &command.guards, &mut report)?;
    if command.recipients.is_some() {
        report += advice!("\nTo check your access:\n  {}\n", command!("doctor"));
    }
    if let Some(used) = used {
        report += &next_steps(global, &config, used, run)?;
    }

    files::print(advice.complete(&report))?;
    guard::require_all(global, &command.guards)
}

/// A missing configuration may have been deleted by accident, or have another name. This refuses if there
/// is proof of that, and the user has neither chosen a key nor inherits one. Otherwise it only warns.
fn check_missing_config(global: &Global, command: &Init, config: &Path, case: &Case) -> Result<()> {
    const START_ANEW: &str = "to start with a new passphrase instead, pass `--kdf pbkdf2`";

    let has_key = chooses_key(command) || matches!(case, Case::Shared(_));
    if !has_key && let Some(lost) = proof_of_lost_config(config) {
        bail!(lost.help(START_ANEW));
    }
    if let Some(suspicion) = lost_config(config) {
        stderr::warning(&suspicion);
    }

    let writes_default_key = !has_key && matches!(case, Case::Created(_));
    if writes_default_key
        && global.named_config().is_none()
        && let Some(sign) = unit::sign_of_named_config(Path::new("."))
    {
        bail!(message!(
            "this directory seems to use keyhost already, with another configuration",
            cause = format!("it has {}", files::shown(sign.trim_prefix("."))),
            help = "if your commands name that file, run `keyhost --config FILE init`",
            help = "{START_ANEW}"
        ));
    }
    Ok(())
}

/// Writes the lists of states and the guards, and adds that to `report`. The lists come first,
/// because the guard of an earlier release is a sign of a state. See [`guard::install_all`] for
/// `used_config`.
pub(super) fn protect(
    global: &Global,
    used_config: Option<&Path>,
    guards: &Guards,
    report: &mut Advice,
) -> Result<()> {
    if let Err(error) = lists::update(global, &guard::covered_directory(global), report) {
        // The files that are written already must still be committed.
        files::print(report.to_string())?;
        return Err(error);
    }
    *report += &guard::install_all(global, used_config, guards)?;
    Ok(())
}

/// A module's directory in a report.
fn module_name(module: &Path) -> String {
    match module.trim_prefix(".") {
        here if here.is_empty() => "the working directory".to_owned(),
        there => files::shown(there),
    }
}

/// `config` may be missing, or exist for another purpose, such as a credentials helper.
fn has_keys_only_below(global: &Global, config: &Path) -> bool {
    let state = TargetName::State;
    let encrypts = |own: Config| own.has_target(&state) && !tofu::is_unencrypted(&own, &state);
    let has_own_key = config.exists() && global.load_config_silently().is_none_or(encrypts);
    global.named_config().is_none() && !has_own_key && unit::has_nested_config(Path::new("."))
}

/// Whether the user has asked for a particular kind of key, with `--kdf`, `--recipients` or a passphrase command.
fn chooses_key(command: &Init) -> bool {
    !command.command.is_empty() || command.recipients.is_some() || command.kdf.is_some()
}

/// Describes a lost configuration whose key a new one at the missing `config` would replace. The
/// proof is a team key file beside `config`, or a missing configuration that Git tracks.
/// [`lost_config`] also reports a key file further up, which may belong to other configurations.
fn proof_of_lost_config(config: &Path) -> Option<Message> {
    if config.with_extension("team").exists() {
        return lost_config(config);
    }

    let tracked = missing_configs(config)
        .into_iter()
        .find(|path| keyhost_git::is_listed_by_git(path, &["--cached"]))?;
    Some(message!(
        "Git tracks {}, but the file is missing",
        files::shown(&tracked),
        cause = "a new keyhost.hcl here would replace its key",
        help = "run `git restore {}`",
        files::in_shell(&tracked)
    ))
}

/// Refuses a command such as `-- "op read …"`, since no shell will split it, or an empty word.
fn check_passphrase_command(words: &[String]) -> Result<(), UsageError> {
    if words.iter().any(String::is_empty) {
        let message = message!(
            "the passphrase command has an empty argument",
            help = "remove it, or set the shell variable that it comes from"
        );
        return Err(UsageError::new(message));
    }

    if matches!(words, [only] if only.contains(' ')) {
        let message = message!(
            "the passphrase command is a single quoted argument",
            help = "pass the program and each argument separately, as in `-- op read …`"
        );
        return Err(UsageError::new(message));
    }
    Ok(())
}

/// Checks that an existing configuration encrypts states, and returns a report.
fn keep_config(global: &Global, command: &Init, config: &Path) -> Result<String> {
    let name = files::shown(config);
    ensure!(
        !chooses_key(command) || is_repeated(command, config),
        message!(
            "{name} already exists",
            help = "to change keys, add a new method, keep the old one as a fallback, and run `{}`; remove the file only if nothing is encrypted yet",
            command!("rekey")
        )
    );

    // Generate the settings only to check that there is a target, and that `tofu` can be given its
    // methods.
    let found = global.load_config()?;
    tofu::standalone(&found, files::parent(config), &[], Form::Environment)?;
    if tofu::is_unencrypted(&found, &TargetName::State) {
        bail!(message!(
            "{name} already exists, and does not encrypt states",
            help = "change the method in its `state` block, or remove the file"
        ));
    }

    let mut report =
        format!("kept the existing {name}; if it came with the repository, review it before use\n");
    report += &passphrase::ignore_if_present(config)?;
    for file in found.secret_files().filter(|file| !file.exists()) {
        let file = files::shown(file);
        report += &format!("{file} is missing; get a copy from someone who has it\n");
    }
    report += &check::add_to_existing(global, config, chooses_key(command))?;
    Ok(report)
}

/// The path of the configuration that `init` writes. Parent directories are not searched.
pub(super) fn own_config(global: &Global) -> PathBuf {
    let config = global
        .named_config()
        .unwrap_or_else(|| defaults::CONFIG.into());
    if config.is_dir() {
        config.join(defaults::CONFIG)
    } else {
        config
    }
}
