//! Names the situations that a test plan covers. They are computed from the model, without running
//! any program.

use super::case::{Chain, Key, ReadFault, Start, WriteFault};
use super::model::{Model, Verdict};
use super::plan::{Action, Stage};
use super::refusal::Refusal;
use crate::rules::Rule;
use crate::runner::Situations;

pub(crate) const OTHER_ENTRY: &str = "plan: refused, forged for another data source's entry";
pub(crate) const OTHER_ENTRY_WRAPPED: &str = "plan: refused, another nested entry, wrapper";
pub(crate) const ROOT_ENTRY: &str = "plan: refused, the root's entry, wrapper";
pub(crate) const NESTED_ENTRY: &str = "plan: read with a nested entry, wrapper";
pub(crate) const PARENT_KEY: &str = "plan: refused, the parent's key";
pub(crate) const OTHER_TEAM: &str = "plan: read with another team's key";
pub(crate) const FORGED_TEAM: &str = "plan: refused, forged team key";
pub(crate) const UNENCRYPTED: &str = "plan: refused, unencrypted";
pub(crate) const WEAK_WRAPPER: &str = "plan: refused, the wrapper allows unencrypted states";
pub(crate) const BLOCK_REFUSES: &str = "plan: refused by a fresh block";
pub(crate) const BLOCK_OTHER_NAME: &str =
    "plan: a block reads a state whose method has another name";
pub(crate) const BLOCK_SAME_NAME: &str =
    "plan: a block's fallback reads a state whose method has the name of the first";
pub(crate) const BLOCK_OTHER_TEAM: &str =
    "plan: a block with a fallback reads another team's state";
pub(crate) const STALE_BLOCK: &str = "plan: read only because the block is stale";
pub(crate) const PROVIDER_FAILS: &str = "fault: the key provider fails";
pub(crate) const PROVIDER_KILLED: &str = "fault: the key provider is killed";
pub(crate) const AGENT_KILLED: &str = "fault: the agent is killed";
pub(crate) const AGENT_TERMINATED: &str = "fault: the agent is terminated";
pub(crate) const PRINT_FAILS: &str = "fault: generating the block fails";
pub(crate) const PRINT_KILLED: &str = "fault: generating the block is killed";
pub(crate) const STATUS_BLOCK: &str = "status: fails only for the block's remote states";
pub(crate) const RETIRE_BLOCK: &str = "retire: edits, and fails only for the block's remote states";
pub(crate) const XOR_READER: &str = "status: a reader left one provider of xor";

type Conditions = Vec<(&'static str, bool)>;

pub(crate) fn situations(stages: &[Stage]) -> Situations {
    let mut found = Conditions::new();
    for (before, Stage { action, model }) in stages.iter().zip(&stages[1..]) {
        let only_remote_states = model.problems() == [Refusal::Block]
            && model.block.is_some_and(|block| block.fallback.is_none());
        match *action {
            Action::Plan(start, None) => {
                found.extend(
                    model
                        .sources()
                        .flat_map(|source| read(model, start, source)),
                );
            }
            Action::Plan(_, Some(fault)) => found.extend([
                (PROVIDER_FAILS, fault == ReadFault::ProviderFails),
                (PROVIDER_KILLED, fault == ReadFault::ProviderKilled),
                (AGENT_KILLED, fault == ReadFault::AgentKilled),
                (AGENT_TERMINATED, fault == ReadFault::AgentTerminated),
            ]),
            Action::Regenerate(fault) => found.extend([
                (PRINT_FAILS, fault == Some(WriteFault::Fails)),
                (PRINT_KILLED, fault == Some(WriteFault::Killed)),
            ]),
            Action::Status => found.extend([
                (STATUS_BLOCK, only_remote_states),
                (XOR_READER, model.shortened.is_some()),
                ("status: passes", model.problems().is_empty()),
            ]),
            Action::Retire { .. } => found.extend([
                (RETIRE_BLOCK, only_remote_states && before.model != *model),
                ("retire: passes", model.problems().is_empty()),
            ]),
            _ => {}
        }
    }
    let holding = found.into_iter().filter(|(_, holds)| *holds);
    holding.map(|(name, _)| name).collect()
}

fn read(model: &Model, start: Start, source: usize) -> Conditions {
    let state = model.states[source];
    let verdict = model.verdict(start, source);
    let is_read = verdict == Verdict::Read;
    let is_refused = |cause| verdict == Verdict::Refused(cause);
    let is_other_key = is_refused(Refusal::OtherKey) || is_refused(Refusal::OtherKeyForBlock);
    let block = model.block.filter(|_| start == Start::Plain);
    let has_fallback = block.is_some_and(|block| block.chain(Some(source)).fallback.is_some());
    let starts_with_own = block.is_some_and(|block| block.chain(Some(source)).method == Key::Own);
    let is_own = model.config.accepts(Some(source)).contains(&state.key);
    let is_team = model.is_team(state.key);
    let is_foreign_age = matches!(state.key, Key::Legacy | Key::Vendor);
    let has_key = |chain: &Option<Chain>| {
        is_foreign_age && chain.is_some_and(|chain| chain.method == state.key)
    };
    let in_other_entry = is_other_key && model.config.named.iter().any(has_key);
    let is_wrapped = start == Start::Wrapper && model.parent.is_some();
    let in_root_entry = model
        .parent
        .is_some_and(|root| has_key(&root.named[source]));
    let is_unnamed = model.config.named[source].is_none();
    vec![
        (
            OTHER_ENTRY,
            in_other_entry
                && is_unnamed
                && state.is_forged
                && model.has_team()
                && start == Start::InModule,
        ),
        (OTHER_ENTRY_WRAPPED, in_other_entry && is_wrapped),
        (ROOT_ENTRY, is_other_key && is_wrapped && in_root_entry),
        (
            NESTED_ENTRY,
            is_read && is_wrapped && !in_root_entry && has_key(&model.config.named[source]),
        ),
        (Rule::OwnMethods.situation(), !is_read),
        (PARENT_KEY, is_other_key && state.key == Key::Parent),
        (OTHER_TEAM, is_read && state.key == Key::Network),
        (FORGED_TEAM, is_other_key && is_own && is_team),
        (UNENCRYPTED, is_refused(Refusal::Unencrypted)),
        (WEAK_WRAPPER, is_refused(Refusal::WeakWrapper)),
        (BLOCK_REFUSES, is_other_key && block == Some(model.config)),
        (
            BLOCK_OTHER_NAME,
            is_read && block.is_some() && is_foreign_age && !model.shares_names,
        ),
        (
            BLOCK_SAME_NAME,
            is_read && starts_with_own && is_foreign_age && !model.shares_names,
        ),
        (
            BLOCK_OTHER_TEAM,
            is_read && has_fallback && state.key == Key::Network,
        ),
        (STALE_BLOCK, is_read && start == Start::Plain && !is_own),
    ]
}
