//! Checks that the reports of `status` and `rekey` are correct and complete (invariant 2 in the
//! model test's `main.rs`).

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::case::{Form, Kind};
use crate::failure::{Checked, ensure};
use crate::model::Model;
use crate::sandbox::{Output, Sandbox};
use crate::{describe, files};

pub(super) fn check_status(model: &Model, sandbox: &Sandbox, output: &Output) -> Checked {
    let stale = model.stale().into_iter();
    let stale: Vec<_> = stale
        .map(|id| describe::state(&model.repository, id))
        .collect();
    let must_fail = !stale.is_empty() || model.is_incomplete();
    ensure!(
        stale.is_empty() || !output.succeeded,
        FalsePass,
        "status passed despite {stale:?}"
    );
    ensure!(
        output.succeeded || must_fail,
        UnexpectedFailure,
        "status failed"
    );
    check_gaps(model, output)?;
    let entries = serde_json::from_str::<Vec<Value>>(&output.stdout);
    ensure!(entries.is_ok(), WrongReport, "status printed no JSON array");
    let entries = entries.unwrap_or_default();
    check_entries(model, sandbox, &entries)?;
    check_directories(model, sandbox, &entries, output)
}

pub(super) fn check_gaps(model: &Model, output: &Output) -> Checked {
    for (module, _) in model.gaps() {
        let directory = model.repository.modules[module].directory();
        ensure!(
            !output.succeeded,
            FalsePass,
            "exit code 0, but some states of {directory} are unknown"
        );
        let is_named = output.stderr.contains(&directory) || output.stdout.contains(&directory);
        ensure!(
            is_named && !is_skipped(output, &directory),
            WrongReport,
            "{directory} is not reported as unknown"
        );
    }
    check_absent_states(model, output)?;
    check_forms(model, output)
}

/// Checks that exactly the modules without a state are reported as lacking one.
fn check_absent_states(model: &Model, output: &Output) -> Checked {
    let lacking = model.lacking_states();
    ensure!(
        lacking.is_empty() || !output.succeeded,
        FalsePass,
        "exit code 0, but a local state is absent"
    );

    for (index, module) in model.repository.modules.iter().enumerate() {
        let directory = module.directory();
        let is_reported = output.stderr.lines().any(|line| {
            line.starts_with(&format!("error: {directory}"))
                && line.ends_with("may have a state that keyhost cannot find")
        });
        // Another gap, or a dependency that cannot be read, may take the place of this one.
        let has_other_error =
            model.is_blocked(index) || model.gaps().iter().any(|(other, _)| *other == index);
        ensure!(
            is_reported == lacking.contains(&index) || has_other_error,
            WrongReport,
            "whether {directory} lacks a state must be {}",
            !is_reported
        );
    }
    Ok(())
}

/// Checks the messages about the forms of a backend, and that their correct twins get none.
fn check_forms(model: &Model, output: &Output) -> Checked {
    let modules = model.repository.modules.iter();
    for module in modules.filter(|module| module.form != Form::Plain) {
        let directory = module.directory();
        let gap = format!("error: {directory} may have other states");
        let has_gap = module.form == Form::ByWorkspace;
        ensure!(
            output.stderr.contains(&gap) == has_gap,
            WrongReport,
            "whether {directory} may have other states must be {has_gap}"
        );

        let offer = format!("{}\" {{}}`", module.name());
        let must_offer = module.form == Form::OwnLocation && module.is_undeclared();
        ensure!(
            output.stderr.contains(&offer) == must_offer,
            WrongReport,
            "whether the advice offers the own location of {directory} must be {must_offer}"
        );
    }
    Ok(())
}

/// Checks that the report has one correct entry for each state that `status` must find, and that no
/// other entry claims that a state exists.
fn check_entries(model: &Model, sandbox: &Sandbox, entries: &[Value]) -> Checked {
    let mut entries: Vec<_> = entries.iter().collect();
    for id in model.covered() {
        let name = describe::state(&model.repository, id);
        let path = files::state_path(&model.repository, &sandbox.backend(), id);
        let path = resolve(sandbox, path);
        let is_own = |entry: &mut &Value| location(sandbox, entry) == path;
        let own: Vec<_> = entries.extract_if(.., is_own).collect();
        if model.is_blocked(id.module) {
            // A state that is blocked by a pending migration might have no entry with its
            // location, because an error need not have one. But if the state is stale, no entry is
            // allowed to report it as matching.
            let matches = own.iter().any(|entry| entry["matches"] == true);
            ensure!(
                !(matches && model.is_stale(id)),
                WrongReport,
                "{name} is reported as matching"
            );
            continue;
        }
        ensure!(
            own.len() == 1,
            WrongReport,
            "{} entries have the location of {name}",
            own.len()
        );
        let entry = own[0];
        let matches = !model.is_stale(id);
        ensure!(
            entry["error"].is_null(),
            Unreadable,
            "status cannot read {name}"
        );
        ensure!(
            entry["exists"] == true && entry["matches"] == matches,
            WrongReport,
            "{name} exists and `matches` must be {matches}, but its entry is {entry}"
        );
    }
    let extra = entries.iter().find(|entry| entry["exists"] == true);
    ensure!(
        extra.is_none(),
        WrongReport,
        "an entry has no covered state: {extra:?}"
    );
    Ok(())
}

/// Checks that every directory with a module is either listed or reported as skipped.
fn check_directories(
    model: &Model,
    sandbox: &Sandbox,
    entries: &[Value],
    output: &Output,
) -> Checked {
    let repository = &model.repository;
    let is_listed = |directory: &str| {
        let mut paths = entries
            .iter()
            .filter_map(|entry| entry["directory"].as_str());
        let directory = sandbox.checkout.join(directory);
        paths.any(|path| sandbox.checkout.join(path).starts_with(&directory))
    };
    let reported = [model.unknown(), model.lacking_states()].concat();
    for (index, module) in repository.modules.iter().enumerate() {
        let directory = module.directory();
        // Until its first apply, a module without a backend cannot be distinguished from a child
        // module.
        let may_skip =
            module.kind == Kind::NoBackend && model.states.keys().all(|id| id.module != index);
        ensure!(
            reported.contains(&index)
                || is_listed(&directory)
                || may_skip && is_skipped(output, &directory),
            WrongReport,
            "{directory} has no entry"
        );
    }
    let stateless = [
        (files::SOURCE, repository.uses_terragrunt()),
        (
            files::CHILD,
            repository.modules.iter().any(|module| module.has_child),
        ),
        (files::EXAMPLE, repository.example),
    ];
    for (directory, exists) in stateless {
        ensure!(
            !exists || is_skipped(output, directory),
            WrongReport,
            "{directory} is not named as skipped"
        );
    }
    // `CATALOG` is the template for the stacks' units, but is also a valid unit that was never
    // applied, so `status` may either list or skip it.
    let catalog = files::CATALOG;
    ensure!(
        !repository.has(Kind::Stack) || is_listed(catalog) || is_skipped(output, catalog),
        WrongReport,
        "{catalog} is neither listed nor named as skipped"
    );
    Ok(())
}

fn is_skipped(output: &Output, directory: &str) -> bool {
    output.stderr.contains(&format!("{directory}: skipped ("))
}

pub(crate) fn location(sandbox: &Sandbox, entry: &Value) -> Option<PathBuf> {
    resolve(sandbox, entry["location"].as_str()?.strip_prefix("local ")?)
}

fn resolve(sandbox: &Sandbox, path: impl AsRef<Path>) -> Option<PathBuf> {
    fs::canonicalize(sandbox.checkout.join(path)).ok()
}
