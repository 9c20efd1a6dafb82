//! Installs the [guards](guard), and describes the modules that lack one.
//!
//! `init` guards every module that it covers, or fails. A module whose own `encryption` block
//! encrypts its state needs no guard, and gets the steps for moving to keyhost.
//!
//! Functions that return text return lines of the report, or none if there is nothing to say.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use keyhost_config::inputs::Inputs;
use keyhost_config::module::guard_files;
use keyhost_config::outline::{Outline, OwnMethod};
use keyhost_config::paths::canonical;
use keyhost_config::target::TargetName;
use keyhost_config::terragrunt::encryption_method;
use keyhost_git::is_git_unavailable;
use keyhost_secrets::message::{Advice, Message, advice, command, message};
use keyhost_tofu::findings::ignored_guards;
use keyhost_tofu::guard::{Coverage, Unguarded};
use keyhost_tofu::{guard, unit};

use super::{gitignore, own_config};
use crate::cli::{Global, Guards};
use crate::error::{Context, Error, Result};
use crate::{error, files, stderr};

/// The method with which the module's own files already encrypt its state.
pub(super) fn own_method(module: &Path) -> Option<String> {
    let outline = Outline::read(module, &Inputs::default());
    guard::own_method(&outline).map(str::to_owned)
}

/// Whether a module's own block gets its key from keyhost, as one from `init --print hcl` does.
pub(super) fn uses_keyhost(module: &Outline) -> bool {
    let provider = module.state_provider.as_ref();
    provider.is_some_and(|provider| provider.keyhost_address.is_some())
}

/// The directory whose modules `keyhost init` covers.
pub(super) fn covered_directory(global: &Global) -> PathBuf {
    let config = own_config(global);
    let beside = files::parent(&config);
    if global.named_config().is_none() {
        return beside.to_owned();
    }

    // A named file may be kept apart from its modules, such as in `keys/`.
    let is_named = true;
    let found = Coverage::search(beside, &config, is_named);
    let has_module = found.modules.keys().any(|path| {
        Outline::read(path, &Inputs::default()).is_module || unit::is_terragrunt_unit(path)
    });
    if has_module || !found.stacks.is_empty() {
        beside.to_owned()
    } else {
        ".".into()
    }
}

/// What `keyhost init` covers, with the options and the working directory of this command.
fn coverage(global: &Global) -> Coverage {
    let is_named = global.named_config().is_some();
    Coverage::search(&covered_directory(global), &own_config(global), is_named)
}

/// Whether the directory that `init` covers, or any of its modules, has a guard already.
pub(super) fn has_any(global: &Global) -> bool {
    let mut directories = Vec::from_iter(coverage(global).modules.into_keys());
    directories.push(covered_directory(global));
    directories
        .iter()
        .any(|directory| !guard_files(directory).is_empty())
}

/// Writes the guards of everything that `init` covers. `used_config` has the key for the directory
/// of `init`'s own configuration, unless only the directories below it have one.
pub(crate) fn install_all(
    global: &Global,
    used_config: Option<&Path>,
    guards: &Guards,
) -> Result<Advice> {
    if guards.no_guard {
        return Ok(Advice::default());
    }

    let own = own_config(global);
    let directory = files::parent(&own);
    let mut coverage = coverage(global);
    // The user has chosen this directory, so it gets a guard even if it has no module yet. One that
    // only holds other modules gets none.
    let is_chosen = Outline::read(directory, &Inputs::default()).is_module
        || coverage.modules.is_empty() && coverage.stacks.is_empty();
    if is_chosen && let Some(config) = used_config {
        coverage.add(directory.to_owned(), config.to_owned());
    }

    // Earlier releases also wrote a guard beside each configuration, even if no module was there.
    for config in BTreeSet::from_iter(coverage.modules.values().cloned()) {
        let beside = Path::new(".").join(files::parent(&config));
        if canonical(&beside).starts_with(canonical(directory)) && !guard_files(&beside).is_empty()
        {
            coverage.add(beside, config);
        }
    }

    let modules = Vec::from_iter(coverage.modules.keys().cloned());
    let mut report = Advice::default();
    let mut may_be_published = Vec::new();
    for module in &modules {
        if guard::can_install(module) && own_method(module).is_none() {
            if coverage.without_backend.contains(module) && guard_files(module).is_empty() {
                may_be_published.push(super::module_name(module));
            }
            report += &install(module)?;
        }
    }
    report += &stop_ignoring(&coverage);
    // Whoever sets up keyhost in the directory of the only module means to apply that module.
    if modules
        .iter()
        .any(|module| canonical(module) != canonical(directory))
    {
        report += &report_published(&may_be_published);
    }
    report += &report_encrypted(directory, &modules);
    report += &report_other_settings(directory, &modules);
    Ok(report)
}

/// Writes a module's guard, in place of any that it has.
fn install(module: &Path) -> Result<String> {
    let module = module.trim_prefix(".");
    let path = module.join(guard::FILE_NAME);
    let name = files::shown(&path);
    let mut report =
        format!("wrote {name}: commit it, so that tofu fails without `keyhost exec`\n");

    let mut earlier = guard_files(module);
    earlier.retain(|file| *file != path);

    files::create_or_overwrite(&path, guard::CONTENTS.as_bytes(), 0o644)?;
    // This comes last, so that an interruption leaves the module guarded.
    for file in &earlier {
        fs::remove_file(file)
            .with_context(|| format!("{} cannot be removed", files::shown(file)))?;
        report += &format!("removed {}, which it replaces\n", files::shown(file));
    }
    Ok(report)
}

/// Guards the modules whose states a command has written. That has happened, so a failure here must
/// not make the command look failed. `status --check` still fails for such a module.
pub(crate) fn add_after_write(modules: impl IntoIterator<Item = PathBuf>) {
    // Several workspaces may share a module.
    for module in modules.into_iter().filter(|path| guard::can_install(path)) {
        match install(&module) {
            Ok(report) => stderr::note(&format!("note: {}", report.trim_end())),
            Err(error) => stderr::warning(&error::explain(&error)),
        }
        if let Some(problem) = ignored_guards(&[module]) {
            stderr::warning(&problem);
        }
    }
}

/// Fails if [`install_all`] has left something that could be written unencrypted.
pub(crate) fn require_all(global: &Global, guards: &Guards) -> Result<()> {
    if guards.no_guard {
        return Ok(());
    }
    fail_with(problems(global, coverage(global)))
}

fn problems(global: &Global, coverage: Coverage) -> Vec<Message> {
    let unguarded = coverage.unguarded();
    let modules = Vec::from_iter(coverage.modules.into_keys());
    [describe(global, &unguarded, &modules), coverage.failures].concat()
}

/// One message for each way forward. `modules` are checked for guards that Git ignores.
pub(crate) fn describe(global: &Global, found: &[Unguarded], modules: &[PathBuf]) -> Vec<Message> {
    let mut found = BTreeSet::from_iter(found);
    let mut messages = Vec::new();

    // `status` also finds modules that a `keyhost init` here would not, such as those above the
    // working directory. Each of them gets a message of its own.
    let mut names = Vec::new();
    let mut may_be_child = false;
    if !found.is_empty() {
        let coverage = coverage(global);
        for module in coverage.modules.keys() {
            if found.remove(&Unguarded::Module(canonical(module))) {
                names.push(super::module_name(module));
                may_be_child |= coverage.without_backend.contains(module);
            }
        }
    }
    if !names.is_empty() {
        let mut message = message!(
            "no guard stops tofu and Terraform from writing an unencrypted state in {}",
            names.join(", "),
            help = "run `{}`, and commit the guards",
            command!("init")
        );
        if may_be_child {
            message = message.help(
                "add a directory that is only a child module or an example to `states { exclude = [...] }` in keyhost.hcl",
            );
        }
        messages.push(message);
    }

    messages.extend(found.into_iter().map(Unguarded::message));
    messages.extend(ignored_guards(modules));
    messages
}

pub(crate) fn fail_with(problems: Vec<Message>) -> Result<()> {
    let errors: Vec<_> = problems.into_iter().map(Error::from).collect();
    for error in &errors {
        stderr::error(error);
    }
    error::fail_if_any(&errors)
}

/// Terraform refuses a guard even in a child module, so one would break a published module's users.
fn report_published(modules: &[String]) -> String {
    if modules.is_empty() {
        return String::new();
    }
    format!(
        "
These modules have no backend or state: {}.
If you publish one of them, its users could no longer run Terraform. In that case, delete the file
that was written there, and add the directory to `states {{ exclude = [...] }}` in keyhost.hcl.
",
        modules.join(", ")
    )
}

/// The steps for the modules below `directory` that encrypt their states without keyhost. Those for
/// `directory` itself come from [`super::next_steps`].
fn report_encrypted(directory: &Path, modules: &[PathBuf]) -> Advice {
    let mut commands = Advice::default();
    for module in modules.iter().filter(|module| *module != directory) {
        let outline = Outline::read(module, &Inputs::default());
        if !uses_keyhost(&outline)
            && let Some(method) = guard::own_method(&outline)
        {
            let module = files::in_shell(module.trim_prefix("."));
            commands += &advice!("  {}\n", command!("rekey --migrate-from {method} {module}"));
        }
    }
    if commands.is_empty() {
        return commands;
    }

    advice!(
        "
A module with its own `encryption` block gets no guard. To move its states to keyhost, run once:
"
    ) + commands
        + advice!(
            "Then delete each block, and write the guards:
  {}
",
            command!("init")
        )
}

/// The steps for encryption settings that Terragrunt generates, or that only read remote states.
/// [`super::next_steps`] does not cover these, so `directory` itself is included.
fn report_other_settings(directory: &Path, modules: &[PathBuf]) -> Advice {
    let below = modules.iter().filter(|module| *module != directory);

    let mut commands = Advice::default();
    let mut readers = String::new();
    for module in below
        .map(|module| module.trim_prefix("."))
        .chain([directory])
    {
        let outline = Outline::read(module, &Inputs::default());
        // This module already gets the steps for its own `encryption` block.
        if guard::own_method(&outline).is_some() {
            continue;
        }

        if let Some(method) = encryption_method(&canonical(module)) {
            let module = files::in_shell(module);
            commands += &advice!("  {}\n", command!("rekey --migrate-from {method} {module}"));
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
        return readers.into();
    }

    advice!(
        "{readers}
Terragrunt encrypts some states itself. To move them to keyhost, run once:
"
    ) + commands
        + "Where `encryption` evaluates to null, migrate from `unencrypted` instead.
" + "Then delete `encryption` from each `remote_state` block.
"
}

/// Lets Git add the guards that a pattern ignores. The exception goes into the `.gitignore` beside
/// each module's configuration.
fn stop_ignoring(coverage: &Coverage) -> String {
    let mut report = String::new();
    for config in BTreeSet::from_iter(coverage.modules.values()) {
        let modules: Vec<_> = coverage
            .modules
            .iter()
            .filter(|(_, other)| *other == config)
            .map(|(module, _)| module.clone())
            .collect();

        let for_exception = true;
        // If Git cannot say whether the exception is needed, it does no harm.
        if !guard::ignored(&modules, for_exception).is_empty() || is_git_unavailable(config) {
            // If the `.gitignore` cannot be changed, `require_all` says how to add the guards.
            report += &gitignore::append(config, gitignore::GUARD).unwrap_or_default();
        }
    }
    report
}
