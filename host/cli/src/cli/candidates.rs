//! The values that a shell offers for an argument. Finding them must not print, prompt or run a
//! configuration's commands, so any failure only leaves them out.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::sync::atomic::Ordering;

use clap::{ArgMatches, CommandFactory, FromArgMatches};
use clap_complete::engine::{CompletionCandidate, PathCompleter, ValueCompleter};
use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::reference::Address;
use keyhost_secrets::{env_path, terminal};
use keyhost_tofu::team_commands as team;

use super::team::search_for;
use super::{Cli, Global};

/// The values of `--migrate-to`, including the methods of the module in the working directory.
pub(super) fn methods() -> Vec<CompletionCandidate> {
    let mut candidates = vec!["unencrypted".into(), "opentofu".into()];
    let module = Outline::read(Path::new("."), &Inputs::default());
    candidates.extend(module.methods.iter().map(CompletionCandidate::new));
    candidates
}

/// The values of `--migrate-from`.
pub(super) fn old_methods() -> Vec<CompletionCandidate> {
    let mut candidates = methods();
    candidates.push("parent".into());
    candidates
}

/// The members and recovery keys, or else the `.pub` files.
pub(super) fn members(prefix: &OsStr) -> Vec<CompletionCandidate> {
    people(prefix, false)
}

/// Like [`members`], including those who were removed.
pub(super) fn present_and_former_members(prefix: &OsStr) -> Vec<CompletionCandidate> {
    people(prefix, true)
}

fn people(prefix: &OsStr, includes_former: bool) -> Vec<CompletionCandidate> {
    let mut names = Vec::new();
    if let Some(summary) = team_summary() {
        let keys = summary.members.into_iter().chain(summary.recovery);
        names.extend(keys.map(|key| key.name));
        if includes_former {
            let generations = summary.generations.into_iter();
            names.extend(generations.flat_map(|generation| generation.removed));
        }
    }

    names.retain(|name| name.starts_with(&*prefix.to_string_lossy()));
    names.sort();
    names.dedup();
    if names.is_empty() {
        return PathCompleter::any()
            .filter(|path| path.extension().is_some_and(|ending| ending == "pub"))
            .complete(prefix);
    }
    names.into_iter().map(CompletionCandidate::new).collect()
}

/// The key file that the unfinished command line selects.
fn team_summary() -> Option<team::Summary> {
    // This flag keeps a variable's `command` from starting, even if the key file's path needs it.
    terminal::INTERRUPTED.store(true, Ordering::SeqCst);

    let typed = typed_arguments()?;
    let key: Option<&Address> = typed
        .subcommand_matches("team")
        .and_then(|team| team.get_one("key"));

    let global = Global::from_arg_matches(&typed)
        .ok()?
        .searching(search_for(key));
    let config = global.load_config_silently()?;
    team::Summary::unverified(&global.key_providers(&config), key).ok()
}

/// Parses the unfinished command line, which the shell passes after `--`.
fn typed_arguments() -> Option<ArgMatches> {
    let words = std::env::args_os()
        .skip(2)
        .map(|word| word.to_string_lossy().into_owned());

    Cli::command()
        .ignore_errors(true)
        .try_get_matches_from(words.map(expand_home))
        .ok()
}

/// Expands `~/`, which a shell does only when it runs the line.
fn expand_home(word: String) -> OsString {
    match (word.strip_prefix("~/"), env_path::home()) {
        (Some(path), Some(home)) => home.join(path).into(),
        _ => word.into(),
    }
}
