//! Causes and advice travel as data. Only `keyhost_secrets::message` writes their layout.

use std::fs;
use std::path::{Path, PathBuf};

use keyhost_secrets::message::Rule;

const RENDERER: [&str; 1] = ["host/core/secrets/src/message.rs"];

/// The files that indent a line in a report, a prompt, help or HCL. An error does not belong here.
const INDENTING: [&str; 22] = [
    "compliance/src/crashes.rs",
    "compliance/src/report/text.rs",
    "host/cli/src/cli/help.rs",
    "host/cli/src/commands/credentials/install.rs",
    "host/cli/src/commands/doctor.rs",
    "host/cli/src/commands/init.rs",
    "host/cli/src/commands/init/next_steps.rs",
    "host/cli/src/commands/inspect.rs",
    "host/cli/src/commands/new.rs",
    "host/cli/src/commands/oci/add/summary.rs",
    "host/cli/src/commands/rekey/follow_up.rs",
    "host/cli/src/commands/state/inspect.rs",
    "host/cli/src/commands/team.rs",
    "host/cli/src/commands/team/arguments.rs",
    "host/cli/src/commands/team/setup.rs",
    "host/core/config/src/edit/encryption_editor.rs",
    "host/fuzz/src/lib.rs",
    "host/supervisor/tofu/src/rules/listed_states.rs",
    "host/supervisor/tofu/src/safeguards/guard/unguarded.rs",
    "host/supervisor/tofu/src/state_resolution/state_list.rs",
    "host/supervisor/tofu/src/team_commands/setup.rs",
    "host/test-support/src/paths.rs",
];

/// The source files below a directory, apart from tests.
fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).expect("readable") {
        let path = entry.expect("readable").path();
        let name = path.file_name().and_then(|it| it.to_str());
        match name.unwrap_or_default() {
            "target" | "tests" | "tests.rs" => {}
            _ if path.is_dir() => files.extend(sources(&path)),
            name if name.ends_with(".rs") => files.push(path),
            _ => {}
        }
    }
    files
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The files, other than the renderer, with a line of code for which `matches` is true.
fn files_with(matches: fn(&str) -> bool) -> Vec<String> {
    let root = root();
    let files = ["compliance", "host"].map(|it| sources(&root.join(it)));
    let mut found = Vec::new();
    for file in files.concat() {
        let text = fs::read_to_string(&file).expect("readable");
        let code = text.split("#[cfg(test)]\nmod tests {").next();
        let mut lines = code.unwrap_or_default().lines().map(str::trim);
        let name = file.strip_prefix(&root).expect("below the root");
        let name = name.display().to_string();
        if !RENDERER.contains(&&*name) && lines.any(|it| !it.starts_with("//") && matches(it)) {
            found.push(name);
        }
    }
    found.sort();
    found
}

/// Whether a line has the label in a string. A field or an argument may be called `help` too.
fn has_label(line: &str) -> bool {
    let continues_string = |rest: &str| !rest.starts_with('&') && !rest.ends_with(',');
    line.contains("\\nhelp:")
        || line.contains("\"help:")
        || line
            .strip_prefix("help: ")
            .is_some_and(|it| it.contains('"') || continues_string(it))
}

#[test]
fn only_the_renderer_has_the_label_of_advice() {
    let found = files_with(has_label);
    assert!(found.is_empty(), "use `message!(…, help = …)`: {found:#?}");
}

#[test]
fn no_error_spells_out_a_cause() {
    let found = files_with(|line| line.contains("\\n  "));
    assert_eq!(found, INDENTING, "use `message!(…, cause = …)`");
}

/// Such a command would not get the options that select the key.
#[test]
fn advice_has_no_command_as_text() {
    let found = files_with(|line| {
        let commands = [
            "add",
            "doctor",
            "init`",
            "pin",
            "rekey",
            "state rotate",
            "status",
            "team r",
        ];
        line.contains("help = \"")
            && commands
                .iter()
                .any(|name| line.contains(&format!("`keyhost {name}")))
    });
    assert!(found.is_empty(), "use `command!`: {found:#?}");
}

#[test]
fn the_label_is_found_however_a_string_is_written() {
    for line in [
        r#"format!("failed\nhelp: {advice}")"#,
        r#"text.split("\nhelp: ")"#,
        r#"line.starts_with("help:")"#,
        r#"help: try again","#,
        r"help: try \",
    ] {
        assert!(has_label(line), "{line}");
    }
    assert!(!has_label("help: &'static str,") && !has_label("help: LOG_IN,"));
}

#[test]
fn each_rule_links_to_its_own_heading_in_the_manual() {
    let page = fs::read_to_string(root().join("docs/reference/rules.md")).expect("readable");
    let headings = page.lines().filter_map(|line| line.strip_prefix("## "));
    let anchors = headings.map(|heading| heading.to_lowercase().replace('.', "").replace(' ', "-"));
    let sections = anchors.map(|anchor| format!("docs/reference/rules.md#{anchor}"));

    let rules = [
        Rule::OwnMethods,
        Rule::Readers,
        Rule::RightKey,
        Rule::Removals,
        Rule::ListedStates,
        Rule::Unchecked,
        Rule::Losses,
    ];
    assert_eq!(Vec::from_iter(sections), rules.map(Rule::section));
}
