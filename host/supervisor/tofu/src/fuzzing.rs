//! Entry points for fuzzing.

use keyhost_keys::state::fields::Fields;

use super::checkout::content::Content;
use super::runner::messages::find_state;
use super::state_resolution::command_line::CommandLine;
use super::state_resolution::state_list::{Conflicts, StateList};
use super::state_resolution::survey::DataSources;
use super::team_commands::SopsFile;

/// Parses the output of `tofu state pull`. Returns whether the state would lose a field if it were
/// rewritten unchanged.
pub fn loses_own_fields(output: &[u8]) -> bool {
    let fields = find_state(output).and_then(|state| Fields::of(&output[state]));
    fields
        .is_some_and(|fields| !fields.dropped_in(&fields).is_empty() || !fields.are_among(&fields))
}

/// Whether the checks take a file for an unencrypted state or plan.
pub fn is_plaintext(bytes: &[u8]) -> bool {
    Content::read(bytes).is_ok_and(|content| content.is_some_and(|it| it.data().is_some()))
}

/// Whether a module file has a `terraform_remote_state` that `label` names.
pub fn has_data_source(file: &[u8], label: &str) -> bool {
    DataSources::in_text(file).contains(label)
}

/// Parses a command line of `tofu` and a value of `TF_CLI_ARGS`. Returns the subcommand and the
/// operands, or `None` if the command is not understood.
pub fn command_words(arguments: Vec<String>, inherited: &str) -> Option<Vec<String>> {
    let environment = [("TF_CLI_ARGS".into(), inherited.into())];
    let line = CommandLine::new(arguments, &environment.into_iter().collect());
    let words = line.words().into_iter().map(str::to_owned);
    line.why_unclear().is_none().then(|| words.collect())
}

/// Whether a list of states reads the same after keyhost has written it. `None` if it is invalid.
pub fn state_list_survives(bytes: &[u8]) -> Option<bool> {
    let parse = |bytes| StateList::parse("list".as_ref(), bytes, Conflicts::KeepBothSides).ok();
    let list = parse(bytes)?;
    let written = list.text.to_string();
    Some(
        parse(written.as_bytes()).is_some_and(|again| again.text.records().eq(list.text.records())),
    )
}

/// Reads a `.sops.yaml`, and returns the text that a user would see.
pub fn describe_sops_file(bytes: &[u8]) -> String {
    let describe = || {
        let file = SopsFile::parse(bytes, "input".as_ref())?;
        let mut lines = file.choices()?.unwrap_or_default();
        let found = file.members(Some("1"))?;
        lines.extend(found.notes.iter().map(ToString::to_string));
        Ok(lines.join("\n"))
    };
    describe().unwrap_or_else(|error: keyhost_keys::error::Error| error.to_string())
}
