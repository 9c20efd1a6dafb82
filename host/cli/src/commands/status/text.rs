//! The text output of `keyhost status`.

use keyhost::TeamError;
use keyhost::tofu::Status;
use keyhost_secrets::message::{Explain, help_line};
use keyhost_secrets::shown_text;

use crate::advice;
use crate::modules::Place;

/// How many of a key's states its heading names.
const NAMED_STATES: usize = 3;

/// The keys of the states that were described without them: each key's rows, and its states.
#[derive(Default)]
pub(super) struct Keys(Vec<(String, Vec<String>)>);

impl Keys {
    /// Describes a state. Among several states, one that matches gets a single line, and all keys
    /// are left for [`Keys::summary`].
    pub(super) fn describe(
        &mut self,
        place: &Place<'_>,
        status: &Status,
        is_drill: bool,
    ) -> String {
        let mut text = heading(place, status, is_drill);
        if status.exists && (place.is_alone || !status.problems.is_empty()) {
            text += &format_row("location", &status.location);
        }
        let key = key_rows(status);
        match self.0.iter_mut().find(|(known, _)| *known == key) {
            _ if place.is_alone || key.is_empty() => text += &key,
            Some((_, states)) => states.push(place.name()),
            None => self.0.push((key, vec![place.name()])),
        }
        let advice = advice::current().about(place.directory, place.workspace);
        for problem in &status.problems {
            text += &format_row("problem", &advice.complete_help(problem));
        }
        text
    }

    /// Describes each key once.
    pub(super) fn summary(&self) -> String {
        let describe = |(key, states): &(String, Vec<String>)| {
            let (named, others) = states.split_at(states.len().min(NAMED_STATES));
            let others = match others.len() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            format!("\nthe key of {}{others}\n{key}", named.join(", "))
        };
        self.0.iter().map(describe).collect()
    }
}

/// Removes the general advice for retired data from the problems of a retired state.
pub(super) fn drop_retired_advice(status: &mut Status) {
    let Some(team) = status.team.as_ref().filter(|_| status.is_retired()) else {
        return;
    };
    for advice in TeamError::Retired(team.generation).explain().advice() {
        for problem in &mut status.problems {
            *problem = problem.replace(&format!("\n{}", help_line(advice)), "");
        }
    }
}

fn heading(place: &Place<'_>, status: &Status, is_drill: bool) -> String {
    let name = place.name();
    let encrypted = if status.encrypted {
        "encrypted"
    } else {
        "not encrypted"
    };
    let verdict = match (is_drill, status.problems.is_empty()) {
        (false, false) if status.is_only_undecryptable() => "could not be decrypted",
        (false, true) => "matches the configuration",
        (false, false) => "does not match the configuration",
        (true, true) => "the recovery identity decrypts it",
        (true, false) => "the recovery identity does not decrypt it",
    };
    match status.exists {
        true => format!("{name}: {encrypted}, {verdict}\n"),
        false => format!("{name}: no state\n"),
    }
}

/// The key providers and readers of a state.
fn key_rows(status: &Status) -> String {
    let mut text = String::new();
    let mut row = |label: &str, value: &str| text += &format_row(label, value);
    for provider in &status.providers {
        let version = status.key_versions.get(provider);
        match version.is_some() || status.unrecorded_versions.contains(provider) {
            true => row("provider", &with_version(provider, version)),
            false => row("provider", provider),
        }
    }
    if let Some(team) = &status.team {
        row(
            "team key",
            &format!("{}, generation {}", team.file, team.generation),
        );
        for provider in &team.providers {
            let versions = team
                .member_versions
                .iter()
                .filter(|it| it.member == *provider);
            let lines: Vec<_> = versions
                .map(|it| with_version(&it.subject(), it.version.as_ref()))
                .collect();
            match lines.is_empty() {
                true => row("member", provider),
                false => row("member", &lines.join("\n")),
            }
        }
    } else if !status.providers.is_empty() && status.readers.recipients.is_empty() {
        row(
            "readers",
            "anyone with access to the provider's passphrase or key",
        );
    }
    for (role, reader) in status.readers.roles() {
        row(role, &reader.to_string());
    }
    for recipient in &status.readers.recovery {
        row("recovery", &recipient.to_string());
    }
    text
}

pub(super) fn format_row(label: &str, value: &str) -> String {
    let value = shown_text::lines(value).replace('\n', &format!("\n{:13}", ""));
    format!("  {label:9}  {value}\n")
}

fn with_version(provider: &str, version: Option<&String>) -> String {
    let version = version.map_or("not recorded", String::as_str);
    format!("{provider}, key version {version}")
}
