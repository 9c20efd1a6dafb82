//! Messages to people, on standard error.

use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};

use keyhost::log_file;
use keyhost_policy::log::{Level, LogSink};
use keyhost_secrets::{shown_text, terminal};

use crate::cli::LogLevel;

static COLOURED: AtomicBool = AtomicBool::new(false);

static COPIES_WARNINGS: AtomicBool = AtomicBool::new(false);

/// Shows warnings on the terminal too, because the parent process hides standard error.
pub(crate) fn copy_warnings_to_terminal() {
    COPIES_WARNINGS.store(!std::io::stderr().is_terminal(), Ordering::Relaxed);
}

fn copy(line: &str) {
    if COPIES_WARNINGS.load(Ordering::Relaxed) {
        keyhost_config::program::show_on_terminal(
            shown_text::lines(&format!("keyhost: {line}\n")).as_bytes(),
        );
    }
}

/// Decides whether messages are coloured.
pub(crate) fn set_color(choice: clap::ColorChoice) {
    let coloured = match choice {
        clap::ColorChoice::Always => true,
        clap::ColorChoice::Never => false,
        clap::ColorChoice::Auto => std::io::stderr().is_terminal() && !is_colourless(),
    };
    COLOURED.store(coloured, Ordering::Relaxed);
}

/// Shows why a command ends.
pub(crate) fn error(error: &anyhow::Error) {
    say("error", "31", &crate::error::text::with_help(error));
}

/// Shows what does not end a command.
pub(crate) fn warning(text: &str) {
    say("warning", "33", text);
    copy(&format!("warning: {text}"));
}

/// Shows progress or a summary.
pub(crate) fn note(text: &str) {
    // Nobody is left to tell when standard error is closed.
    let _ = terminal::interact(|| writeln!(std::io::stderr(), "{text}"));
}

/// Asks a question, and returns the reply in lower case.
pub(crate) fn ask(question: &str) -> std::io::Result<String> {
    std::io::stderr().write_all(question.as_bytes())?;
    let mut reply = String::new();
    std::io::stdin().read_line(&mut reply)?;
    Ok(reply.trim().to_lowercase())
}

fn say(kind: &str, colour: &str, text: &str) {
    // Names of files can hold anything.
    let text = shown_text::lines(text);
    keep(&format!("{kind}: {text}"));
    if COLOURED.load(Ordering::Relaxed) {
        note(&format!("\u{1b}[1;{colour}m{kind}:\u{1b}[0m {text}"));
    } else {
        note(&format!("{kind}: {text}"));
    }
}

fn keep(text: &str) {
    log_file::append(text, |failure| note(&format!("warning: {failure}")));
}

/// Whether the user wants no colours (no-color.org).
pub(crate) fn is_colourless() -> bool {
    std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty())
}

/// Shows components' messages.
pub(crate) struct StderrLog {
    lowest: LogLevel,
    /// The last error. A component that crashes for a new key does so for an old one,
    /// too, and is told once.
    error: Mutex<String>,
}

impl StderrLog {
    pub(crate) fn new(lowest: LogLevel) -> Self {
        Self {
            lowest,
            error: Mutex::default(),
        }
    }
}

impl LogSink for StderrLog {
    fn warn(&self, subject: &str, message: &str) {
        warning(&format!("{subject}: {message}"));
    }

    fn record(&self, component: &str, level: Level, message: &str) {
        let level_shown = match level {
            Level::Debug => LogLevel::Debug,
            Level::Info => LogLevel::Info,
            Level::Warn => LogLevel::Warn,
            Level::Error => LogLevel::Error,
        };
        if level_shown < self.lowest {
            return;
        }
        let text = format!("{level}: component \"{component}\": {message}");
        keep(&text);
        if level_shown == LogLevel::Error {
            let mut last = self.error.lock().unwrap_or_else(PoisonError::into_inner);
            if *last == text {
                return;
            }
            last.clone_from(&text);
        }
        note(&text);
        copy(&text);
    }
}
