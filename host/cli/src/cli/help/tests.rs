use clap::error::ErrorKind;
use clap::{Command, CommandFactory};

use super::{Cli, GROUPS, USED, documented, examples, grouped};

/// The width of a standard terminal. A longer line would wrap without indentation.
const WIDTH: usize = 80;

/// The program and all of its visible commands except `help`, each with its path.
fn commands() -> Vec<(String, Command)> {
    let mut all = Vec::new();
    let mut pending = vec![(String::new(), documented())];
    while let Some((path, command)) = pending.pop() {
        for child in command.get_subcommands() {
            if !child.is_hide_set() && child.get_name() != "help" {
                let path = format!("{path} {}", child.get_name());
                pending.push((path.trim_start().to_owned(), child.clone()));
            }
        }
        all.push((path, command));
    }
    all
}

/// The call of keyhost in a shell command line.
fn words(line: &str) -> Vec<&str> {
    let mut calls = line.split(['|', '<', '>', '(', ')']).map(str::trim);
    let call = calls.find(|call| call.starts_with("keyhost "));
    call.expect(line).split(' ').collect()
}

#[test]
fn every_visible_command_is_in_exactly_one_group() {
    let program = documented();
    for command in program.get_subcommands() {
        let names = GROUPS.iter().flat_map(|(_, names)| *names);
        let count = names.filter(|name| **name == command.get_name()).count();
        assert_eq!(count, usize::from(!command.is_hide_set()), "{command}");
    }
}

#[test]
fn descriptions_and_examples_fit_a_terminal() {
    let indentation = "  componentize  ".len();
    for command in grouped(&documented()).flat_map(|(_, commands)| commands) {
        let about = command.get_about().expect("description").to_string();
        assert!(indentation + about.len() <= WIDTH, "{about}");
    }
    for (_, purpose, line) in examples::EXAMPLES {
        assert!("  # ".len() + purpose.len() <= WIDTH, "{purpose}");
        assert!("  ".len() + line.len() <= WIDTH, "{line}");
    }
}

#[test]
fn every_command_has_an_example() {
    for (path, command) in commands() {
        let help = command.get_after_help().expect(&path).to_string();
        assert!(help.contains(&format!("keyhost {path}")), "{path}");
    }
}

#[test]
fn every_example_parses_and_uses_only_options_that_its_help_shows() {
    for (path, command) in commands() {
        for (_, line) in examples::of(&path) {
            let words = words(line);
            if let Err(error) = Cli::command().try_get_matches_from(&words) {
                assert_eq!(error.kind(), ErrorKind::DisplayHelp, "{line}: {error}");
            }
            assert!(words[1..].join(" ").starts_with(&path), "{line}");
            let hidden = command.get_arguments().filter(|it| it.is_hide_set());
            for name in hidden.filter_map(|option| option.get_long()) {
                assert!(!words.contains(&format!("--{name}").as_str()), "{line}");
            }
        }
    }
}

#[test]
fn every_command_lists_the_global_options_that_it_uses() {
    for (path, command) in commands() {
        if command.has_subcommands() {
            continue;
        }
        let (_, sets) = USED.iter().find(|(name, _)| *name == path).expect(&path);
        let shown = command.get_arguments().filter(|it| !it.is_hide_set());
        let shown = shown.filter(|option| option.is_global_set());
        let mut shown: Vec<_> = shown.filter_map(|option| option.get_long()).collect();
        let mut used = sets.concat();
        shown.sort_unstable();
        used.sort_unstable();
        assert_eq!(shown, used, "{path}");
    }
}

#[test]
fn every_option_that_takes_a_duration_describes_it_alike() {
    let duration = std::any::TypeId::of::<std::time::Duration>();
    let commands = commands();
    let options = commands.iter().flat_map(|(_, it)| it.get_arguments());
    let options = Vec::from_iter(options.filter(|it| it.get_value_parser().type_id() == duration));
    assert!(!options.is_empty());
    for option in options {
        let help = option.get_help().expect("help").to_string();
        assert!(help.contains("such as 30s, 5m or 1h"), "{help}");
        assert!(option.to_string().ends_with(" <DURATION>"), "{option}");
    }
}
