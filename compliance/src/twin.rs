//! Finds a secret in an unknown encoding, by comparing a call with its *twin*: the same call with other
//! secrets.
//!
//! **An output shows a secret if it differs between the two, and each keeps repeating its own.** An
//! output that has a nonce, the time or an ID from the service differs too, but does not repeat.
//!
//! This is the only place that decides so. The suite makes twins in three ways: with random secrets in
//! the block, with [other responses in a replay](crate::recording::Twins), and with other responses in
//! an example.

use std::collections::HashMap;

use parking_lot::Mutex;

use crate::context::Context;
use crate::leak::differing_spans;
use crate::subject::FailureKind;

/// How often both calls must repeat their output.
const CONFIRMATIONS: usize = 12;

/// In how many bytes two messages must differ. Go names one character as in `U+0055 'U'`.
const NOTICEABLE_DIFFERENCE: usize = 4;

/// One of the two calls.
#[derive(Clone, Copy)]
pub(crate) enum Side {
    Original,
    Twin,
}

/// One output of a call, such as its log.
#[derive(PartialEq)]
pub(crate) struct Shown {
    pub(crate) text: String,
    /// How each step of the call ended.
    pub(crate) failures: Vec<Option<FailureKind>>,
}

/// Which differences count.
#[derive(Clone, Copy)]
pub(crate) enum Tolerance {
    /// The secrets are well-formed, so even one bit counts, such as whether the call fails.
    None,
    /// A response may be damaged. A parser may then reject only one of the two, or name the
    /// character that it cannot read.
    ParserErrors,
}

/// Compares the outputs of one call and its twin, under any number of disturbances.
pub(crate) struct Comparison {
    tolerance: Tolerance,
    /// Whether each text shows a secret. Most disturbances repeat an earlier text.
    verdicts: Mutex<HashMap<String, bool>>,
}

impl Comparison {
    pub(crate) fn new(tolerance: Tolerance) -> Self {
        Self {
            tolerance,
            verdicts: Mutex::default(),
        }
    }

    /// Whether the twin has had the same text before.
    pub(crate) fn has_cleared(&self, text: &str) -> bool {
        self.verdicts.lock().get(text) == Some(&false)
    }

    /// Whether the original's `text` shows a secret. `repeat` makes a call, and returns that output.
    pub(crate) fn shows_secret(
        &self,
        context: &Context<'_>,
        text: &str,
        repeat: impl Fn(Side) -> Option<Shown>,
    ) -> bool {
        if let Some(verdict) = self.verdicts.lock().get(text) {
            return *verdict;
        }

        let Some(twin) = repeat(Side::Twin) else {
            return false;
        };
        if twin.text == text {
            self.verdicts.lock().insert(twin.text, false);
            return false;
        }

        let Some(original) = repeat(Side::Original) else {
            return false;
        };
        let is_repeated = |side, shown| repeat(side).as_ref() == Some(shown);
        let is_leak = self.tolerance.is_exceeded(&original, &twin)
            && context
                .until_timeout(0..CONFIRMATIONS)
                .all(|_| is_repeated(Side::Twin, &twin) && is_repeated(Side::Original, &original));
        if is_leak {
            self.verdicts.lock().insert(text.to_owned(), true);
        }
        is_leak
    }
}

impl Tolerance {
    fn is_exceeded(self, original: &Shown, twin: &Shown) -> bool {
        match self {
            Self::None => original != twin,
            Self::ParserErrors => {
                original.failures == twin.failures
                    && is_noticeable_difference(&original.text, &twin.text)
            }
        }
    }
}

/// Whether the same message about two different secrets shows more than a character or two of them.
fn is_noticeable_difference(message: &str, other: &str) -> bool {
    let (own, others) = differing_spans(message.as_bytes(), other.as_bytes());
    let own = &message.as_bytes()[own];
    let others = &other.as_bytes()[others];

    let differing = own.iter().zip(others).filter(|(own, other)| own != other);
    differing.count() + own.len().abs_diff(others.len()) >= NOTICEABLE_DIFFERENCE
}

#[cfg(test)]
mod tests {
    use super::is_noticeable_difference;

    #[test]
    fn one_character_of_a_secret_is_no_noticeable_difference() {
        let is_noticeable = is_noticeable_difference;
        assert!(!is_noticeable(
            "invalid byte: U+004F 'O'",
            "invalid byte: U+0050 'P'"
        ));
        assert!(is_noticeable("token Zq81 expired", "token Yr90 expired"));
        assert!(is_noticeable("token ", "token Zq81"));
    }
}
