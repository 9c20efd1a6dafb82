//! The findings about [guards](guard).
//!
//! A guard protects another clone only if it is committed. So once Git tracks a module, it must
//! track its guard too.

use std::path::{Path, PathBuf};

use keyhost_config::module::is_module_file;
use keyhost_config::paths::{argument, canonical};
use keyhost_git as git;
use keyhost_secrets::message::{Message, message};

use super::{Finding, Kind};
use crate::checkout::Checkout;
use crate::safeguards::guard::{self, Unguarded};
use crate::state_resolution::tree::UNIT_FILES;

pub(super) fn search(checkout: &Checkout) -> Vec<Finding> {
    let coverage = checkout.coverage();
    let modules = Vec::from_iter(coverage.modules.keys().cloned());

    // Git's index lacks a guard that is only on disk, and `keyhost init` is no remedy for that.
    let mut untracked = untracked_guards(checkout, &modules);
    let mut unguarded = coverage.unguarded();
    unguarded.retain(|problem| match problem {
        Unguarded::Module(module) => {
            !untracked.contains(&module.join(guard::FILE_NAME))
                || !guard::is_active(&checkout.repository.path_on_disk(module))
        }
        _ => true,
    });

    let for_exception = false;
    let ignored = guard::ignored(&modules, for_exception);
    untracked.retain(|path| {
        !guard::is_generated(&checkout.repository.path_on_disk(path))
            && !ignored.iter().any(|other| canonical(other) == *path)
    });

    let others = describe_ignored(&ignored)
        .into_iter()
        .chain(describe_untracked(checkout, &untracked))
        .chain(coverage.failures.iter().cloned());

    let mut findings = Vec::from_iter(unguarded.into_iter().map(Finding::of_unguarded));
    findings.extend(others.map(|message| Finding::new(Kind::Guard, "guard", message)));
    findings
}

/// The absolute paths of the guards on disk that Git does not track, although it tracks the module.
fn untracked_guards(checkout: &Checkout, modules: &[PathBuf]) -> Vec<PathBuf> {
    let repository = &checkout.repository;
    let is_tracked = |directory: &Path, name: &str| {
        let path = directory.join(name);
        repository.tracked(&path).is_some()
    };

    let mut guards = Vec::new();
    for module in modules {
        let found = checkout.candidates().get(module);
        let Some(candidate) = found.and_then(|found| found.candidate()) else {
            continue;
        };

        let source = &candidate.source;
        let mut names = candidate.listing.files.iter();
        let is_code = |name: &str| is_module_file(name) || UNIT_FILES.contains(&name);
        let path = source.join(guard::FILE_NAME);
        if !is_tracked(source, guard::FILE_NAME)
            && repository.path_on_disk(&path).exists()
            && names.any(|name| is_code(name) && is_tracked(source, name))
        {
            guards.push(path);
        }
    }
    guards
}

fn describe_untracked(checkout: &Checkout, guards: &[PathBuf]) -> Option<Message> {
    let (count, arguments) = count_and_arguments(guards)?;
    let is_ignored = |path: &PathBuf| git::is_ignored(&checkout.repository.path_on_disk(path));
    let option = if guards.iter().any(is_ignored) {
        " --force"
    } else {
        ""
    };

    Some(message!(
        "Git does not track {count}, so tofu can write an unencrypted state in other clones",
        help = "run `git add{option} {arguments}`"
    ))
}

/// Names the guards of these modules that `git add` would leave out.
pub fn ignored_guards(modules: &[PathBuf]) -> Option<Message> {
    let for_exception = false;
    describe_ignored(&guard::ignored(modules, for_exception))
}

fn describe_ignored(guards: &[PathBuf]) -> Option<Message> {
    let (count, arguments) = count_and_arguments(guards)?;
    Some(message!(
        "Git ignores {count}, so tofu can write an unencrypted state in other clones",
        help = "run `git add --force {arguments}`"
    ))
}

fn count_and_arguments(guards: &[PathBuf]) -> Option<(String, String)> {
    let count = match guards.len() {
        0 => return None,
        1 => "a guard file".to_owned(),
        count => format!("{count} guard files"),
    };
    let arguments = Vec::from_iter(guards.iter().map(|path| argument(path)));
    Some((count, arguments.join(" ")))
}
