//! Which global options affect which command.

/// The long names of related options.
type Set = &'static [&'static str];

/// For a command that loads the configuration.
const CONFIG: Set = &["config", "var", "var-file"];
/// For a command that compiles components.
const CACHE: Set = &["cache-dir"];
/// For a command that runs components.
const LOG: Set = &["log"];
/// For a command that decrypts states or plans. No recovery key or team key protects tokens.
const DECRYPT: Set = &["recovery-identity", "allow-retired"];
/// `doctor` decrypts only a sample that it has just encrypted, which cannot be retired.
const RECOVERY: Set = &["recovery-identity"];
/// For a command that reports warnings, or errors in its input.
const COLOR: Set = &["color"];
const TEAM_KEY: Set = &["key"];
const HELPER: Set = &["helper"];
const TIME_LIMIT: Set = &["time-limit"];

/// The options of each command that has no subcommands. They include those that `team` and
/// `credentials` declare for their subcommands.
#[rustfmt::skip]
pub(super) const USED: &[(&str, &[Set])] = &[
    ("add",                 &[COLOR, CONFIG, CACHE, LOG]),
    ("bindings",            &[COLOR]),
    ("completions",         &[]),
    ("compliance",          &[COLOR, CACHE, LOG]),
    ("componentize",        &[COLOR]),
    ("components",          &[]),
    ("credentials forget",  &[COLOR, CONFIG, CACHE, LOG, HELPER, TIME_LIMIT]),
    ("credentials get",     &[COLOR, CONFIG, CACHE, LOG, HELPER, TIME_LIMIT]),
    ("credentials install", &[COLOR, CONFIG, HELPER]),
    ("credentials list",    &[COLOR, CONFIG, CACHE, LOG, HELPER, TIME_LIMIT]),
    ("credentials migrate", &[COLOR, CONFIG, CACHE, LOG, HELPER]),
    ("credentials store",   &[COLOR, CONFIG, CACHE, LOG, HELPER, TIME_LIMIT]),
    ("differences",         &[]),
    ("doctor",              &[COLOR, CONFIG, CACHE, LOG, RECOVERY]),
    ("exec",                &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("external",            &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("init",                &[COLOR, CONFIG]),
    ("inspect",             &[COLOR, CONFIG, CACHE, LOG]),
    ("man",                 &[]),
    ("new",                 &[COLOR]),
    ("pin",                 &[COLOR, CONFIG, CACHE, LOG]),
    ("precompile",          &[COLOR, CONFIG, CACHE]),
    ("provide",             &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("pull",                &[COLOR, CONFIG, CACHE]),
    ("push",                &[COLOR, CACHE, LOG]),
    ("rekey",               &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("state decrypt",       &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("state encrypt",       &[COLOR, CONFIG, CACHE, LOG]),
    ("state inspect",       &[COLOR]),
    ("state rotate",        &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("state textconv",      &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("state verify",        &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("status",              &[COLOR, CONFIG, CACHE, LOG, DECRYPT]),
    ("team add",            &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team convert",        &[COLOR, CONFIG, CACHE, LOG]),
    ("team init",           &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team list",           &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team merge",          &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team remove",         &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team retire",         &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team rotate",         &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
    ("team verify",         &[COLOR, CONFIG, CACHE, LOG, TEAM_KEY]),
];

/// Whether an option affects the command at `path`, or any of its subcommands.
pub(crate) fn affects(option: &str, path: &str) -> bool {
    let is_below = |command: &str| {
        let rest = command.strip_prefix(path);
        path.is_empty() || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    let commands = USED.iter().filter(|(command, _)| is_below(command));
    let mut sets = commands.flat_map(|(_, sets)| *sets);
    sets.any(|set| set.contains(&option))
}
