//! The faults, the steps at which they happen, and the words that an error must have for each.

use std::fmt;

pub(super) const START: &str = "start";
pub(super) const SERVER_WRITE: &str = "server write";

/// The `number`th time, counted from 1, that a hook reports `name`.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Step {
    pub(super) name: String,
    pub(super) number: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Target {
    Keyhost,
    Tofu,
    /// The process group of keyhost, as when a terminal closes or a CI job is cancelled.
    Group,
    /// The process that `tofu` has started.
    Child,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Fault {
    /// The process prints an error and exits with 1.
    Fail,
    Signal(&'static str, Target),
    /// The process and its children cannot make a file larger than this many KiB.
    FileLimit(usize),
    ServerRefuses,
    MethodMissing,
    /// The method returns something that it cannot decrypt, on this call only.
    GarbageOnce,
    GarbageAlways,
    /// The `number`th such call of keyhost returns the error, or keyhost is killed before it.
    SystemCall {
        call: &'static str,
        number: usize,
        error: Option<&'static str>,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Case {
    pub(super) step: Step,
    pub(super) fault: Fault,
}

impl Step {
    pub(super) fn first(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            number: 1,
        }
    }

    /// The first word of the name, such as `before`, `callback` or `encrypt`.
    pub(super) fn kind(&self) -> &str {
        self.name.split(' ').next().unwrap_or_default()
    }
}

impl Fault {
    /// The command of `hooks/step.sh` that causes the fault.
    pub(super) fn command(self) -> String {
        match self {
            Self::Fail => "fail".to_owned(),
            Self::Signal(signal, target) => format!("signal {signal} {target:?}"),
            Self::FileLimit(size) => format!("limit_files {size}"),
            Self::ServerRefuses => "refuse_writes".to_owned(),
            Self::MethodMissing => "remove_method".to_owned(),
            Self::GarbageOnce => "garble_once".to_owned(),
            Self::GarbageAlways => "garble_always".to_owned(),
            Self::SystemCall {
                call,
                number,
                error,
            } => {
                let effect = error.map_or("signal=KILL".to_owned(), |it| format!("error={it}"));
                format!("trace -e {call} -e inject={call}:{effect}:when={number}")
            }
        }
    }

    /// Whether the output of a failed command names this fault.
    pub(super) fn is_named_in(self, output: &str) -> bool {
        let phrases: &[_] = match self {
            Self::Fail => &["injected failure"],
            Self::Signal(..) => &["signal", "interrupt"],
            Self::FileLimit(_) => &["file too large"],
            Self::ServerRefuses => &["error: 403"],
            Self::MethodMissing => &["method.sh: no such file"],
            Self::GarbageOnce | Self::GarbageAlways => {
                &["payload is garbage", "method.external.own"]
            }
            Self::SystemCall {
                error: Some("EIO"), ..
            } => &["input/output error"],
            Self::SystemCall { .. } => &["no space left on device"],
        };
        phrases.iter().any(|phrase| mentions(output, phrase))
    }
}

impl fmt::Display for Case {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Step { name, number } = &self.step;
        write!(formatter, "{name} #{number}: {}", self.fault.command())
    }
}

/// Searches for a phrase regardless of case and of where `tofu` has wrapped its lines.
pub(super) fn mentions(output: &str, phrase: &str) -> bool {
    let words: Vec<_> = output
        .split_whitespace()
        .filter(|word| *word != "│")
        .collect();
    words
        .join(" ")
        .to_lowercase()
        .contains(&phrase.to_lowercase())
}
