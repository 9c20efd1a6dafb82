//! The output of `keyhost status --check --without`.

use std::path::PathBuf;

use keyhost::team::{AccessReport, Retirement, Selector, Step};
use keyhost_config::lookup::relative;
use keyhost_secrets::message::shell_word;

use super::text::format_row;
use crate::cli::{Global, Status};
use crate::{advice, files};

/// What no search of a checkout can show.
const LIMITS: [&str; 2] = [
    "backups, bucket versions, saved plans and copies that were made earlier",
    "directories that were skipped or not searched, and commits that this clone lacks",
];

pub(super) fn describe(global: &Global, command: &Status, report: &AccessReport) -> String {
    let mut text = String::new();
    if !report.who.is_empty() {
        text += &format!("\naccess of {}\n", report.who);
    }
    text.extend(report.keys.iter().map(|it| format_row("key", it)));
    text.extend(report.findings.iter().map(|it| format_row("access", it)));
    text += "\nkeyhost cannot judge\n";
    let limits = report.limits.iter().map(String::as_str).chain(LIMITS);
    text.extend(limits.map(|it| format!("  {it}\n")));
    if !report.steps.is_empty() {
        text += "\nThese steps remain:\n";
        if named_directories(global, command).is_some() {
            text += "  # If other directories use this configuration too, first repeat this check with all of them.\n";
        }
        let lines = report.steps.iter().map(|it| line(global, command, it));
        text.extend(lines.map(|it| format!("  {it}\n")));
    }
    text
}

/// A step as a line of a shell script.
fn line(global: &Global, command: &Status, step: &Step) -> String {
    let team = |selector: &Selector, arguments: String| match advice::current()
        .select(selector)
        .command(&format!("keyhost team{arguments}"))
    {
        line if line.starts_with("cd ") => format!("({line})"),
        line => line,
    };
    // `rekey` has to cover what `retire` examines.
    let named = named_directories(global, command);
    let top = [Retirement::repository(
        &global.config_path(),
        global.named_config().is_none(),
    )];
    let advice = advice::current().searching(named.unwrap_or(&top));
    let retired = paths(named.unwrap_or_default());
    match step {
        Step::Manual(text) => format!("# {text}"),
        Step::Team(selector, arguments) => team(selector, words(arguments)),
        Step::Retire(selector, options) => {
            team(selector, format!(" retire{}{retired}", words(options)))
        }
        Step::RekeyFile(file) => {
            let file = files::in_shell(&relative(file));
            advice.command(&format!("keyhost rekey --key-file {file}"))
        }
        Step::RekeyModule(directory, options) => {
            let (options, directory) = (words(options), files::in_shell(directory));
            advice.command(&format!("keyhost rekey{options} {directory}"))
        }
    }
}

/// The directories to which the user has limited a named configuration.
fn named_directories<'a>(global: &Global, command: &'a Status) -> Option<&'a [PathBuf]> {
    let directories = &command.modules.directories[..];
    (global.named_config().is_some() && directories != [PathBuf::from(".")]).then_some(directories)
}

fn words(all: &[impl AsRef<str>]) -> String {
    all.iter()
        .map(|it| format!(" {}", shell_word(it.as_ref())))
        .collect()
}

fn paths(all: &[PathBuf]) -> String {
    all.iter()
        .map(|it| format!(" {}", files::in_shell(it)))
        .collect()
}
