//! Installs guards, and reports the modules that lack one.
//!
//! A `tofu` that runs without keyhost would write an unencrypted state. The *guard* is an override
//! file, `keyhost_override.tofu`, that makes it fail instead. There are three kinds of module:
//!
//! - A *root module* has a backend or a local state, or is a Terragrunt unit. It needs a guard.
//! - An *unused module* has neither, and no `source` names it. It may be a root module without a
//!   state yet, or a child module that is used elsewhere, so the user must decide.
//! - A module whose own `encryption` block encrypts its state needs no guard. It gets the steps for
//!   moving to keyhost.
//!
//! Functions that return a `String` return lines of the report, or none if there is nothing to say.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use keyhost::tofu::diagnosis::Finding;
use keyhost::tofu::{find_root_modules, guard};
use keyhost::unit::is_git_unavailable;
use keyhost_config::inputs::Inputs;
use keyhost_config::outline::{Outline, OwnMethod};
use keyhost_config::paths::canonical;
use keyhost_config::target::TargetName;
use keyhost_config::terragrunt::encryption_method;
use keyhost_secrets::message::{Message, message};

use super::gitignore;
use crate::cli::{Global, Guards};
use crate::files;

/// How to write missing guards if `--config` or `KEYHOST_CONFIG` names the configuration. The modules
/// need not be below that file, and an `init` that is not given it would start another key.
pub(crate) const PRINT_IN_EACH_DIRECTORY: &str =
    "run `keyhost init --print guard > keyhost_override.tofu` in each directory";

/// The method with which the module's own files already encrypt its state.
pub(super) fn own_method(module: &Path) -> Option<String> {
    let outline = Outline::read(module, &Inputs::default());
    guard::own_method(&outline).map(str::to_owned)
}

/// Writes the guards that the options ask for, starting in the directory of `own_config`. That file
/// need not exist: `used_config` is the one that applies there, which may be a parent's.
pub(crate) fn install_chosen(
    global: &Global,
    own_config: &Path,
    used_config: &Path,
    guards: &Guards,
) -> anyhow::Result<String> {
    let directory = files::parent(own_config);
    let is_wanted_here = own_method(directory).is_none() && !guards.no_guard;
    let own_guard = is_wanted_here.then(|| own_config.with_file_name(guard::FILE_NAME));

    // The parser refuses `--all-guards` together with `--no-guard`.
    if guards.all_guards {
        return install_all(directory, own_guard.as_deref(), used_config);
    }
    let Some(own_guard) = own_guard else {
        return Ok(String::new());
    };

    // Guard only this directory. The root modules below it are merely reported.
    let mut report = install(&own_guard)?;
    let roots = find_root_modules(directory).unwrap_or_default();
    report += &stop_ignoring(used_config, directory, &roots);
    report += &report_ineffective(&[&roots[..], &[directory.to_owned()]].concat());
    report += &report_missing(global, &roots);
    report += &report_encrypted(directory, &roots);
    report += &report_other_settings(directory, &roots);
    Ok(report)
}

/// `--all-guards`: guards each root module, and reports what it cannot guard. `own_guard` is the
/// path of the guard for `directory` itself, unless that needs none.
fn install_all(
    directory: &Path,
    own_guard: Option<&Path>,
    used_config: &Path,
) -> anyhow::Result<String> {
    let roots = find_root_modules(directory)?;
    let unused = guard::find_unused_modules(directory);
    let modules = [&roots[..], &unused].concat();

    // A directory that only holds other modules gets no guard. One without any module yet does, as
    // it would without the option.
    let mut report = String::new();
    if let Some(own_guard) = own_guard
        && (modules.is_empty() || Outline::read(directory, &Inputs::default()).is_module)
    {
        report += &install(own_guard)?;
    }
    for module in unguarded(&roots) {
        report += &install(&module.join(guard::FILE_NAME))?;
    }
    report += &stop_ignoring(used_config, directory, &modules);

    report += &report_ineffective(&modules);
    report += &report_unused(&unused);
    // The units of a Terragrunt stack are generated, so they got no guard above.
    for stack in guard::unguarded_stacks(directory) {
        let stack = stack.strip_prefix(".").unwrap_or(&stack).to_owned();
        report += &Finding::UnguardedStack(stack)
            .message(false, files::in_shell)
            .to_string();
        report += "\n";
    }
    report += &report_encrypted(directory, &modules);
    report += &report_other_settings(directory, &modules);
    Ok(report)
}

/// Writes a guard file, unless `path` is taken.
fn install(path: &Path) -> anyhow::Result<String> {
    if path.symlink_metadata().is_ok() {
        return Ok(String::new());
    }

    files::create(path, guard::CONTENTS.as_bytes(), 0o644)?;
    Ok(format!(
        "wrote {}: commit it, so that tofu fails without `keyhost exec`\n",
        files::shown(path)
    ))
}

/// The modules in which `tofu` can still write an unencrypted state. Units under
/// `.terragrunt-stack` are left out, because they are generated copies.
fn unguarded(modules: &[PathBuf]) -> impl Iterator<Item = &Path> {
    modules
        .iter()
        .filter(|module| {
            !guard::is_active(module)
                && own_method(module).is_none()
                && module.iter().all(|part| part != ".terragrunt-stack")
        })
        .map(|module| module.strip_prefix(".").unwrap_or(module))
}

fn has_guard_file(module: &Path) -> bool {
    module.join(guard::FILE_NAME).symlink_metadata().is_ok()
}

/// Names the guard files that stop nothing. `init` does not overwrite them, because they may hold
/// the user's own settings.
fn report_ineffective(modules: &[PathBuf]) -> String {
    let paths: BTreeSet<_> = unguarded(modules)
        .filter(|module| has_guard_file(module))
        .map(|module| module.join(guard::FILE_NAME))
        .collect();

    let mut report = String::new();
    for path in paths {
        report += &format!(
            "{} does not stop tofu; to replace it, run `keyhost init --print guard > {}`\n",
            files::shown(&path),
            files::in_shell(&path)
        );
    }
    report
}

fn report_missing(global: &Global, modules: &[PathBuf]) -> String {
    let lines: String = unguarded(modules)
        .filter(|module| !has_guard_file(module))
        .map(|module| format!("{} has no guard yet\n", files::shown(module)))
        .collect();
    if lines.is_empty() {
        lines
    } else if global.named_config().is_some() {
        format!("{lines}{PRINT_IN_EACH_DIRECTORY}\n")
    } else {
        lines + "run `keyhost init --all-guards` to write them\n"
    }
}

/// Names the unused modules. `init` does not guard them, because a guard would make `team retire`
/// expect a state in what may be a child module.
fn report_unused(modules: &[PathBuf]) -> String {
    let lines: String = unguarded(modules)
        .map(|module| format!("{} has no guard, backend or state\n", files::shown(module)))
        .collect();
    if lines.is_empty() {
        lines
    } else {
        format!(
            "{lines}in each that is a root module, run `keyhost init --print guard > {}`\n",
            guard::FILE_NAME
        )
    }
}

/// The steps for the modules below `directory` that encrypt their states without keyhost. Those for
/// `directory` itself come from [`super::next_steps`].
fn report_encrypted(directory: &Path, modules: &[PathBuf]) -> String {
    let mut commands = String::new();
    for module in modules.iter().filter(|module| *module != directory) {
        let outline = Outline::read(module, &Inputs::default());
        // A block that `keyhost init --print hcl` wrote already gets its key from keyhost.
        let uses_keyhost = outline
            .state_provider
            .as_ref()
            .is_some_and(|provider| provider.keyhost_address.is_some());

        if !uses_keyhost && let Some(method) = guard::own_method(&outline) {
            let module = files::in_shell(module.strip_prefix(".").unwrap_or(module));
            commands += &format!("  keyhost rekey --migrate-from {method} {module}\n");
        }
    }
    if commands.is_empty() {
        return commands;
    }

    format!(
        "
A module with its own `encryption` block gets no guard. To move its states to keyhost, run once:
{commands}Then delete each block, and write the guards:
  keyhost init --all-guards
"
    )
}

/// The steps for encryption settings that Terragrunt generates, or that only read remote states.
/// [`super::next_steps`] does not cover these, so `directory` itself is included.
fn report_other_settings(directory: &Path, modules: &[PathBuf]) -> String {
    let below = modules.iter().filter(|module| *module != directory);

    let mut commands = String::new();
    let mut readers = String::new();
    for module in below
        .map(|module| module.strip_prefix(".").unwrap_or(module))
        .chain([directory])
    {
        let outline = Outline::read(module, &Inputs::default());
        // This module already gets the steps for its own `encryption` block.
        if guard::own_method(&outline).is_some() {
            continue;
        }

        if let Some(method) = encryption_method(&canonical(module)) {
            let module = files::in_shell(module);
            commands += &format!("  keyhost rekey --migrate-from {method} {module}\n");
        }
        let has_own_reader = outline.targets.iter().any(|(name, methods)| {
            matches!(name, TargetName::Remote(_))
                && matches!(
                    methods.first(),
                    Some(OwnMethod::Other | OwnMethod::Unencrypted)
                )
        });
        if has_own_reader {
            readers += &format!(
                "the module in {} reads remote states with its own `encryption` block: delete that block once those states use keyhost\n",
                files::shown(module)
            );
        }
    }
    if commands.is_empty() {
        return readers;
    }

    format!(
        "{readers}
Terragrunt encrypts some states itself. To move them to keyhost, run once:
{commands}Then delete `encryption` from each `remote_state` block.
"
    )
}

/// `doctor`'s notes about missing guards below `directory`, and about guards that Git ignores.
pub(crate) fn notes_below(global: &Global, directory: &Path) -> Vec<Message> {
    let mut roots = find_root_modules(directory).unwrap_or_default();
    roots.retain(|module| module != directory);

    let mut unused = guard::find_unused_modules(directory);
    unused.retain(|module| module != directory);

    let mut notes = Vec::new();
    let missing =
        report_ineffective(&roots) + &report_missing(global, &roots) + &report_unused(&unused);
    if !missing.is_empty() {
        notes.push(Message::new(missing.trim_end()));
    }

    let modules = [roots, unused, vec![directory.to_owned()]].concat();
    notes.extend(ignored_note(&modules));
    notes
}

/// Lets Git add the guards of `directory` and the `modules`, if a pattern ignores them. The
/// exception goes into the `.gitignore` beside `config`.
fn stop_ignoring(config: &Path, directory: &Path, modules: &[PathBuf]) -> String {
    let modules = [modules, &[directory.to_owned()]].concat();
    // A tracked guard counts too, because Git would ignore it in a copy of its module.
    let includes_tracked = true;
    // If Git cannot say whether the exception is needed, it does no harm.
    if guard::ignored(&modules, includes_tracked).is_empty() && !is_git_unavailable(config) {
        return String::new();
    }

    // The advice below also covers a `.gitignore` that cannot be changed.
    let report = gitignore::append(config, gitignore::GUARD).unwrap_or_default();
    match ignored_note(&modules) {
        Some(note) => format!("{report}{note}\n"),
        None => report,
    }
}

/// Names the guards of these modules that `git add` would leave out.
pub(crate) fn ignored_note(modules: &[PathBuf]) -> Option<Message> {
    let includes_tracked = false;
    let paths: Vec<_> = guard::ignored(modules, includes_tracked)
        .iter()
        .map(|path| files::in_shell(path))
        .collect();
    let guards = match paths.len() {
        0 => return None,
        1 => "a guard file".to_owned(),
        count => format!("{count} guard files"),
    };

    Some(message!(
        "Git ignores {guards}, so tofu can write an unencrypted state in other clones",
        help = "run `git add --force {}`",
        paths.join(" ")
    ))
}
