//! Summarizes the errors of `tofu`'s requests, which its own output buries.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use keyhost_secrets::message::Message;
use keyhost_secrets::terminal;

use crate::mutex::lock;
use crate::opentofu::agent::{Agent, Session};
use crate::paths::shown;

/// Why `tofu`'s requests failed, with one message for all modules that share a reason. It includes
/// each [`Unreadable`](super::Finding::Unreadable) finding of [`after_command`](super::after_command).
#[doc(hidden)]
pub fn failures(agent: &Agent) -> Vec<Message> {
    failures_with_sessions(agent)
        .into_iter()
        .map(|(failure, _)| failure)
        .collect()
}

/// Like [`failures`], with the configuration of the first module that had each failure.
#[doc(hidden)]
pub fn failures_with_sessions(agent: &Agent) -> Vec<(Message, Option<Arc<Session>>)> {
    // The user of an interactive shell saw each failure when it happened, perhaps hours ago.
    if !agent.options.defers_errors && terminal::is_released() {
        return Vec::new();
    }

    let mut reasons = BTreeMap::<_, BTreeMap<_, _>>::new();
    let mut places = BTreeMap::<Message, (PathBuf, String)>::new();
    for ((directory, workspace), activity) in lock(&agent.journal.activity).iter() {
        let module = shown(activity.source.as_ref().unwrap_or(directory));
        // `tofu` quotes a refusal well, but buries a failed decryption in an error about locking.
        let is_needed = agent.options.defers_errors || activity.failure.is_some();
        for error in &activity.errors {
            // A `team` command in that quotation works only in the module's directory.
            let is_needed = is_needed || error.may_suggest_team_command && module != ".";

            let reason = error.message.clone().without_place();
            places
                .entry(reason.clone())
                .or_insert_with(|| (directory.clone(), workspace.clone()));
            let modules = reasons.entry(reason).or_default();
            modules.insert(module.clone(), is_needed.then(|| error.message.clone()));
        }
    }

    let mut failures = Vec::new();
    for (reason, modules) in reasons {
        let (directory, workspace) = &places[&reason];
        let caller = agent.caller(directory).in_workspace(workspace);
        let session = agent
            .resolve(&caller)
            .ok()
            .map(|unit| agent.session(&unit.loaded));

        let failure = if modules.len() == 1 {
            modules.into_values().flatten().next()
        } else {
            let names: Vec<_> = modules.into_keys().collect();
            Some(reason.cause(&format!("in the modules {}", names.join(", "))))
        };
        failures.extend(failure.map(|failure| (failure, session)));
    }
    failures
}
