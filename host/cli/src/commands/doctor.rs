//! `keyhost doctor`: prints a row for each result of the library's [`Doctor`].
//!
//! A row starts with `ok`, `PROBLEM`, or `-` for a note. Only a problem fails the command, with the
//! exit code of the first one.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Once;

use keyhost_config::Config;
use keyhost_config::lookup::relative_to;
use keyhost_config::paths::{canonical, identity};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_secrets::message::{Message, command, message};
use keyhost_secrets::shown_text;
use keyhost_tofu::checkout::Checkout;
use keyhost_tofu::doctor::{self, Doctor, Row};
use keyhost_tofu::findings::{self, CheckingCommand, Finding, Kind};
use keyhost_tofu::team_commands::Selector;
use keyhost_tofu::{Agent, Options, defaults};

use super::findings::Wording;
use super::init::lists;
use crate::cli::{self, Global, Search};
use crate::color::Color;
use crate::error::{self, CommandEnded, Error, Result, UsageError};
use crate::signals::Work;
use crate::{advice, files, modules, signals};

pub(crate) fn run(global: &Global, command: &cli::Doctor) -> Result<()> {
    let mut report = Report::new();
    let for_states = global.searching(Search::States);
    if command.offline {
        report.add_checkout(&for_states)?;
        return report.print();
    }

    // The nearest `keyhost.hcl` may have no `state` or `plan` block, for example because it only
    // declares a credentials helper. One further up then encrypts the states, so check both.
    if global.config_path() != for_states.config_path() {
        report.add_config(global);
    }
    report.add_config(&for_states);

    let links = super::credentials::broken_links();
    let rows = links.iter().map(|link| broken_link(link));
    report.add_rows(global, None, rows.chain(doctor::of_machine()).collect());
    report.print()?;
    // Ctrl-C has only waited for a lease to be closed.
    modules::check_interrupt()
}

struct Report {
    /// Decides which findings are problems.
    check: CheckingCommand,
    text: String,
    /// The exit code of the first problem.
    exit_code: Option<u8>,
}

impl Report {
    fn new() -> Self {
        Self {
            check: CheckingCommand::Doctor,
            text: String::new(),
            exit_code: None,
        }
    }

    /// Adds the findings that need no key and no backend. In a repository, those are the next commit's.
    fn add_checkout(&mut self, global: &Global) -> Result<()> {
        // The configuration may come from a stranger's pull request.
        keyhost_config::forbid_commands();

        let path = global.config_path();
        if files::is_standard_stream(&path) {
            return Err(UsageError::new("--offline needs the configuration in a file").into());
        }

        // Only a relative path leads to the staged version of a file.
        let named = global.named_config();
        let global = &Global {
            config: named.as_deref().map(from_working_directory),
            ..global.clone()
        };
        let is_named = named.is_some();
        signals::clean_up_on_exit()?;
        let on_disk = global.working_directory();
        let index = on_disk.enter_index(module_of(&path), &path, is_named)?;
        let source = index.as_ref().unwrap_or(&on_disk);

        let path = global.config_path();
        let inputs = global.inputs()?;
        let checkout = Checkout::read(source, module_of(&path), &path, is_named, &inputs);

        // A hook also runs on a branch from before the repository used keyhost. Outside Git,
        // loading says where a configuration was expected.
        if !checkout.uses_keyhost() {
            if index.is_none() {
                global.load_config()?;
            }
            let text = message!("there is no {} to check", defaults::CONFIG);
            self.add_row("ok", Color::Green, "checkout", &text);
            return Ok(());
        }

        if index.is_some() {
            self.check = CheckingCommand::Hook;
        }
        let mut found = findings::search(&checkout, &mut lists::inventory(global)?);
        if found.iter().any(|finding| finding.kind.fails(self.check)) {
            found.extend(findings::unstaged_changes(&checkout));
        } else {
            let text = "no problem in the configurations, pins, lists of states, guards or files";
            let text = if found.is_empty() {
                text
            } else {
                "no problem in what Git tracks"
            };
            self.add_row("ok", Color::Green, "checkout", &Message::new(text));
        }
        self.add_rows(global, None, found.into_iter().map(Row::Finding).collect());
        Ok(())
    }

    /// Tries the configuration that `global.search` finds. Only with [`Search::States`] is that the
    /// one for the module's states, so only then is the module examined.
    fn add_config(&mut self, global: &Global) {
        let path = global.config_path();
        let config = match global.load_config() {
            Ok(config) => config,
            Err(error) => return self.add_error("configuration", &error),
        };
        let name = Message::new(files::shown(&path));
        self.add_row("ok", Color::Green, "configuration", &name);

        let is_under_exec = global
            .agent_client()
            .is_some_and(|agent| agent.is_available());
        let options = match agent_options(global, &config, is_under_exec) {
            Ok(options) => options,
            Err(error) => return self.add_error("module", &error),
        };
        select_team_key(&config, &options);

        let has_module =
            matches!(global.search, Search::States) && !files::is_standard_stream(&path);
        let doctor = Doctor {
            config: &config,
            options,
            module: has_module.then(|| module_of(&path)),
            is_under_exec,
            source: &global.working_directory(),
            cache: &|| global.cache(),
            log: global.log_sink(),
            before_lease: &defer_interrupts,
        };
        let mut inventory = match has_module.then(|| lists::inventory(global)).transpose() {
            Ok(inventory) => inventory,
            Err(error) => return self.add_error("module", &error),
        };
        let rows = doctor.examine(inventory.as_mut());
        self.add_rows(global, Some(&global.key_providers(&config)), rows);
    }

    fn add_rows(&mut self, global: &Global, providers: Option<&KeyProviders<'_>>, rows: Vec<Row>) {
        let findings = rows.iter().filter_map(|row| match row {
            Row::Finding(finding) => Some(finding),
            Row::Working { .. } => None,
        });
        let mut wording = Wording::new(global, providers, findings);

        for row in &rows {
            match row {
                Row::Working { subject, text } => {
                    self.add_row("ok", Color::Green, subject, &Message::new(text));
                }
                Row::Finding(finding) => {
                    for message in wording.messages(finding) {
                        self.add_finding(finding, message);
                    }
                }
            }
        }
    }

    fn add_finding(&mut self, finding: &Finding, message: Message) {
        if finding.kind.fails(self.check) {
            let code = error::exit_code_for(finding.blame);
            self.add_problem(&finding.subject, message, code);
        } else {
            self.add_row("-", Color::Yellow, &finding.subject, &message);
        }
    }

    fn add_error(&mut self, subject: &str, error: &Error) {
        self.add_problem(subject, error::explain(error), error::exit_code(error));
    }

    fn add_problem(&mut self, subject: &str, message: Message, exit_code: u8) {
        self.exit_code.get_or_insert(exit_code);
        let message = message.without_subject(subject);
        self.add_row("PROBLEM", Color::Red, subject, &message);
    }

    fn add_row(&mut self, mark: &str, color: Color, subject: &str, message: &Message) {
        let message = advice::current()
            .complete_help(message)
            .to_string()
            .replace('\n', "\n         ");
        self.text += &color.paint(&format!("{mark:7}"), &io::stdout());
        self.text += &shown_text::lines(&format!("  {subject}: {message}\n"));
    }

    fn print(self) -> Result<()> {
        files::print(self.text)?;
        match self.exit_code {
            // The report has already described the problems.
            Some(code) => Err(CommandEnded(code).into()),
            None => Ok(()),
        }
    }
}

fn from_working_directory(path: &Path) -> PathBuf {
    if path.is_relative() {
        return path.to_owned();
    }
    Path::new(".").join(relative_to(&canonical(Path::new("")), &identity(path)))
}

/// The module in the working directory, or the one that `--config` names.
fn module_of(config: &Path) -> &Path {
    if config.is_dir() {
        config
    } else {
        Path::new("")
    }
}

fn agent_options(global: &Global, config: &Config, is_under_exec: bool) -> Result<Options> {
    let options = global
        .agent_options(module_of(&global.config_path()))?
        .context(config.context().clone());
    if !is_under_exec {
        return Ok(options);
    }

    // By default, the providers would derive keys themselves, from secrets that `exec` withholds.
    // These ask the agent of that `exec` instead.
    let global = global.clone();
    Ok(options.providers(move |config| global.key_providers(config)))
}

/// Makes the suggested `keyhost team` commands select this module's key file. That may depend on its
/// *location*, because the `states` block can give each set of backend settings its own `var_files`.
fn select_team_key(config: &Config, options: &Options) {
    // Only an agent works out the location. This one serves no requests.
    if config.depends_on_location()
        && let Ok(agent) = Agent::new(options.clone())
        && let Ok(session) = agent.module(Path::new(""))
        && let Some(key) = Selector::of_states(&agent, &session)
    {
        advice::select_team_key(&key);
    }
}

/// Lets an open lease be closed on the first Ctrl-C. Without the handlers, it would only expire.
fn defer_interrupts() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let _ = signals::clean_up_on_exit().and_then(|()| signals::defer_interrupts(Work::Lease));
    });
}

fn broken_link(link: &Path) -> Row {
    let message = message!(
        "{} links to a program that no longer exists, so tofu ignores the helper",
        files::shown(link),
        help = "run `{}` again",
        command!("credentials install")
    );
    Row::Finding(Finding::new(Kind::Trial, "credentials helper", message))
}
