//! `generated/changed-block`: encrypts under one block and decrypts under another, as a user does
//! who edits an attribute.
//!
//! [`offline`] tries such edits without a server. For a network key provider, [`with_mock`] also
//! tries them against the *mock*, a test server that the user may supply. Both record in
//! [`Changes`] the attributes whose edit changes how the data is read. This file gives the verdict:
//!
//! | Map of [`Changes`] | Example | Verdict |
//! |---|---|---|
//! | `wrong_parameters` | Old data is read with the new `iterations` | A finding |
//! | `other_key` | Another `key_name` selects another key | A finding, unless declared |
//! | `other_key_with_mock` | The same, seen with the mock | A note, unless declared |
//! | `other_route` | A KMS's request goes to another host | A note, unless declared |
//!
//! A *finding* fails the component, and a note does not. An attribute is *declared* if the case
//! file lists it in `selects_key`. The *main block* is that of the case file's `[provide]`.

mod blame;
mod changes;
mod edit;
mod offline;
mod with_mock;

use std::collections::BTreeSet;

use keyhost_policy::kind::PluginKind;

use super::{DeclarableFinding, Generated, list_names};
use crate::case::Declaration;
use crate::check::{CheckResult, Finding, completed, not_applicable};
use crate::context::Context;
use crate::generator::Budget;
use changes::Changes;

/// The budget for all offline edits, in cheap calls of the component.
const BUDGET: u64 = 1_500;

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    generated.require_key()?;

    let context = generated.context;
    let changes = changes_of_blocks(generated);
    if !changes.unfinished.is_empty() {
        let names = list_names(&changes.unfinished);
        context.note(&format!(
            "not covered: the run is bounded, and left out changes of {names}"
        ));
    }
    if changes.count == 0 {
        return not_applicable("no attribute can change");
    }

    let declarable = changes.other_key.iter().map(|(name, offline)| {
        // Offline, only the first request shows, which may be a login that rightly differs.
        let finding = changes.other_key_with_mock.get(name).unwrap_or(offline);
        DeclarableFinding {
            declaration: Declaration::SelectsKey,
            name: name.clone(),
            may_lack_case: false,
            finding: suggest_second_identity(generated, changes, name, finding),
        }
    });
    let mut findings: Vec<_> = changes.wrong_parameters.values().cloned().collect();
    findings.extend(generated.apply_declarations(declarable.collect()));

    note_possible_losses(generated, changes);
    findings.extend(untrue_declarations(generated, changes));
    completed(findings, format!("{} changes", changes.count))
}

/// Offers a network provider's author an alternative to declaring the attribute. Offline, one that
/// names a user looks like one that names a secret. But if the case file has a second user, the
/// mock can show that both get the same key.
fn suggest_second_identity(
    generated: &Generated<'_>,
    changes: &Changes,
    name: &str,
    finding: &Finding,
) -> Finding {
    // A second user is no help if the mock has already judged another value, or if the attribute
    // contains the mock's address, which `with_mock` does not edit.
    let may_help = generated.probe.is_network_key_provider()
        && !changes.accepted_by_mock.contains_key(name)
        && !contains_mock_address(generated, name);

    let mut finding = finding.clone();
    if may_help {
        finding.expected +=
            &format!(", or a valid case with a second identity if `{name}` only says who logs in");
    }
    finding
}

/// Notes the edits that change only a request's route, or that gave another key only with the mock.
fn note_possible_losses(generated: &Generated<'_>, changes: &Changes) {
    let context = generated.context;
    for (name, finding) in changes
        .other_route
        .iter()
        .chain(&changes.other_key_with_mock)
    {
        let is_reported =
            changes.other_key.contains_key(name) || changes.wrong_parameters.contains_key(name);
        // Every network provider has an address, and its author can do nothing about that. Nor can
        // the author do more for a client's ID than to show that a second client reads the same key.
        let is_inevitable = generated.probe.is_network_key_provider()
            && (is_mock_address(generated, name) || changes.keeps_key_with_mock(name));
        if !is_reported && !is_inevitable && !context.declares(Declaration::SelectsKey, name) {
            context.note(&finding.actual);
        }
    }
}

/// Finds the attributes in `selects_key` whose edits all ran, and all read the same key.
fn untrue_declarations(generated: &Generated<'_>, changes: &Changes) -> Vec<Finding> {
    // A network component may use an attribute only in a later request, which is not seen offline.
    if generated.probe.uses_network() {
        return Vec::new();
    }

    changes
        .tested
        .iter()
        .filter(|name| generated.context.declares(Declaration::SelectsKey, name))
        .filter(|name| !changes.has_reading_problem(name))
        .map(|name| {
            Finding::new(
                format!("`{name}`, which is declared in `selects_key`"),
                "another key or unwrap request for another value",
                "the same one for every value",
            )
        })
        .collect()
}

/// Tries all edits on the first call. `generated/effect` uses the result too.
pub(super) fn changes_of_blocks<'a>(generated: &'a Generated<'_>) -> &'a Changes {
    generated
        .context
        .memo
        .get_or_init(|| match generated.context.subject.kind() {
            PluginKind::KeyProvider => try_all_edits(generated),
            _ => Changes::default(),
        })
}

/// The attributes that the checks saw select the key, and those that the case file declares,
/// in the component's order. `keyhost add` shows them to the operator.
pub(crate) fn attributes_that_select_the_key(context: &Context<'_>) -> Vec<String> {
    let seen = context
        .memo
        .get::<Changes>()
        .into_iter()
        .flat_map(|changes| changes.attributes_that_lose_data());
    let declared = context.declared().list(Declaration::SelectsKey);
    let names: BTreeSet<_> = seen.chain(declared).collect();

    context
        .probe()
        .into_iter()
        .flat_map(|probe| &probe.attributes)
        .map(|attribute| attribute.name.clone())
        .filter(|name| names.contains(name))
        .collect()
}

fn try_all_edits(generated: &Generated<'_>) -> Changes {
    let budget = Budget::new(generated.probe, BUDGET);
    let mut changes = Changes::default();

    // The mock comes first, because it shows which differences between requests are harmless.
    with_mock::try_edits(generated, &mut changes);
    offline::try_edits(generated, &budget, &mut changes);
    changes
}

/// Whether the attribute has the mock's address in the main block, perhaps within a longer value.
fn contains_mock_address(generated: &Generated<'_>, name: &str) -> bool {
    let url = &generated.context.service.url;
    let value = generated.main.block.get(name);
    value.is_some_and(|value| value.to_string().contains(url))
}

/// Whether the attribute is exactly `{{mock}}` in `[provide]`. A longer URL may name a key too.
fn is_mock_address(generated: &Generated<'_>, name: &str) -> bool {
    let context = generated.context;
    context.main_block().is_ok_and(|main| {
        main.attributes
            .get(name)
            .is_some_and(|value| *value == context.service.url)
    })
}
