//! Makes the [twin](crate::twin) of a key provider's call: its replay with all of its
//! [secrets](Secrets) replaced.

use super::{Baseline, Observed, Received, Recording, Secrets};
use crate::alter::with_other_end;
use crate::context::Context;
use crate::generator::unquoted;
use crate::leak::MINIMUM_LENGTH;
use crate::mutate::leaves;
use crate::twin::{Comparison, Shown, Side, Tolerance};

const VERIFIED: &str = "not covered: the service's secret in an unusual encoding, because the provider rejects a changed one";

/// Where a component says something to its user.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Output {
    Error,
    Log,
}

impl Output {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Log => "log",
        }
    }

    /// Leaves out what the call's metadata has too, such as a check value, which is judged there.
    fn of(self, call: &Observed) -> String {
        let mut text = match self {
            Self::Error => call.error().to_owned(),
            Self::Log => call.log.concat(),
        };
        for (_, value) in leaves(&call.document()) {
            let value = unquoted(value);
            if value.len() >= MINIMUM_LENGTH {
                text = text.replace(&value, "");
            }
        }
        text
    }
}

/// A call, and the same call with other secrets.
pub(crate) struct Twins<'a> {
    context: &'a Context<'a>,
    secrets: &'a Secrets,
    /// The original. Its responses have been rewritten like those of `other`, so that a parser
    /// reports the same positions in both.
    same: Recording,
    other: Recording,
    comparison: Comparison,
}

impl<'a> Twins<'a> {
    pub(crate) fn new(context: &'a Context<'a>, call: &Baseline, secrets: &'a Secrets) -> Self {
        let mut same = call.recording.clone();
        let mut other = call.recording.clone();
        for input in context.until_timeout(&secrets.inputs) {
            let is_among = |values: &[Received]| values.iter().any(|it| it.bytes == input.bytes);
            let value = if is_among(&secrets.tokens) {
                with_other_end(&input.bytes)
            } else {
                input.other()
            };

            // A secret that the provider verifies, such as an RSA key, can only be searched for.
            let changed = input.replace(&other, &value);
            if changed.replay(context).key.is_ok() {
                same = input.replace(&same, &input.bytes);
                other = changed;
            } else if is_among(&secrets.key_inputs) {
                context.note(VERIFIED);
            }
        }

        Self {
            context,
            secrets,
            same,
            other,
            comparison: Comparison::new(Tolerance::ParserErrors),
        }
    }

    /// Whether an output shows a secret. `observed` is the call's replay after `disturb`.
    pub(crate) fn is_leak(
        &self,
        output: Output,
        observed: &Observed,
        disturb: impl Fn(&Recording) -> Recording,
    ) -> bool {
        let text = output.of(observed);
        if text.is_empty() || self.comparison.has_cleared(&text) {
            return false;
        }
        if self.secrets.occur_in(&text) {
            return true;
        }

        self.comparison.shows_secret(self.context, &text, |side| {
            let recording = match side {
                Side::Original => &self.same,
                Side::Twin => &self.other,
            };
            let replay = disturb(recording).replay(self.context);
            Some(Shown {
                text: output.of(&replay),
                failures: vec![replay.key.err().map(|failure| failure.kind)],
            })
        })
    }
}
