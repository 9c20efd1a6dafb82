//! Makes the [twin](crate::twin) of an example: the same example with other secrets.
//!
//! The secrets are those of the block, and each long value of a response that the component conceals,
//! or that changes only the headers of a later request. Only their ends are changed, because the start
//! of a token may be a public ID.

use serde_json::Value;

use super::run::{Output, Run};
use super::{Change, Original};
use crate::alter::{SHORTEST_KEY, with_other_end};
use crate::case::example::Example;
use crate::context::Context;
use crate::service::{Field, Variation};
use crate::subject::Settings;
use crate::twin::{Comparison, Shown, Side, Tolerance};

/// How many values of an example's responses are considered.
const MAXIMUM_VALUES: usize = 16;

pub(super) struct Twin {
    example: Example,
    settings: Settings,
    /// The secret values of the responses.
    pub(super) received: Vec<String>,
    comparison: Comparison,
}

impl Twin {
    /// `None` if the `usual` run fails, because an error response may repeat a secret.
    pub(super) fn new(
        context: &Context<'_>,
        example: &Example,
        settings: &Settings,
        usual: &Run,
    ) -> Option<Self> {
        if example.has_failure() || !usual.calls.have_succeeded() {
            return None;
        }
        let succeeding = |example: &Example, settings: &Settings| {
            Run::new(context, example, settings, Variation::None)
                .filter(|run| run.calls.have_succeeded())
        };

        let mut other = settings.clone();
        for (index, (_, secret)) in settings.secrets.iter().enumerate() {
            other.secrets[index].1 = with_other_end(secret);
            // A secret that the component verifies, such as an RSA key, can only be searched for.
            if succeeding(example, &other).is_none() {
                other.secrets[index].1.clone_from(secret);
            }
        }

        let fields = usual.traffic.fields.iter();
        let mut values: Vec<_> = fields.filter_map(|field| field.value.as_str()).collect();
        values.retain(|value| value.len() >= SHORTEST_KEY);
        values.sort_unstable();
        values.dedup();

        let repeated = succeeding(example, settings)?;
        let is_repeatable = repeated.traffic.sent == usual.traffic.sent;

        let mut twin = example.clone();
        let mut received = Vec::new();
        for value in context.until_timeout(values).take(MAXIMUM_VALUES) {
            let changed = succeeding(&with_other_value(example, value), settings);
            if changed.is_some_and(|changed| is_secret(value, usual, &changed, is_repeatable)) {
                twin = with_other_value(&twin, value);
                received.push(value.to_owned());
            }
        }

        Some(Self {
            example: twin,
            settings: other,
            received,
            comparison: Comparison::new(Tolerance::ParserErrors),
        })
    }

    /// Whether an `output` of the original's run with this `change` depends on the secrets.
    pub(super) fn differs(
        &self,
        original: &Original<'_>,
        change: Option<&Change<'_>>,
        output: &Output,
    ) -> bool {
        let context = original.context;
        self.comparison.shows_secret(context, &output.text, |side| {
            let run = match side {
                Side::Original => {
                    let variation = change.map_or(Variation::None, Change::variation);
                    Run::new(context, original.example, &original.settings, variation)
                }
                Side::Twin => Run::new(
                    context,
                    &self.example,
                    &self.settings,
                    self.variation(change),
                ),
            };

            let calls = run?.calls;
            let mut outputs = calls.outputs().into_iter();
            let same = outputs.find(|other| other.place == output.place)?;
            Some(Shown {
                text: same.text,
                failures: calls.failures(),
            })
        })
    }

    /// The same change for the twin, in which an emptied field may have another value.
    fn variation(&self, change: Option<&Change<'_>>) -> Variation {
        let Some(Change::Emptied(field)) = change else {
            return change.map_or(Variation::None, Change::variation);
        };

        let mut field = Field::clone(field);
        if let Value::String(text) = &mut field.value {
            for secret in &self.received {
                *text = text.replace(secret, &other_value(secret));
            }
        }
        Change::Emptied(&field).variation()
    }
}

/// Whether a value of a response is secret, given the run in which it has `changed`. Unless the
/// requests are repeatable, as they are not with a nonce, only a verbatim copy shows in a header.
fn is_secret(value: &str, usual: &Run, changed: &Run, is_repeatable: bool) -> bool {
    if usual.calls.secrets.contains(value.as_bytes()) {
        return true;
    }
    if changed.urls_and_bodies != usual.urls_and_bodies {
        return false;
    }

    // Each has a URL, headers and a body, of which only the headers can differ now.
    let mut requests = usual.traffic.sent.iter().zip(&changed.traffic.sent);
    requests.any(|(usual, changed)| {
        (is_repeatable && usual != changed) || (usual.contains(value) && !changed.contains(value))
    })
}

fn other_value(value: &str) -> String {
    String::from_utf8_lossy(&with_other_end(value.as_bytes())).into_owned()
}

fn with_other_value(example: &Example, value: &str) -> Example {
    let other = other_value(value);
    let mut example = example.clone();
    for entry in &mut example.http {
        entry.response = entry.response.replace(value, &other);
    }
    example
}
