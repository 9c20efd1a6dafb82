//! `provide/key-source`: checks that a stored key cannot be computed from its metadata, which anyone
//! who has the state can read. No declaration excuses that. `hostile-metadata/key-source` applies the
//! same rule to the keys that modified metadata gives.
//!
//! The key must come from one of two secrets, so the check repeats its [`Read`] with each one changed:
//!
//! 1. The service's responses. The check finds the values that the key is [made from](fetched), and
//!    [counts](byte_count) their bytes that matter, because a provider may use only the first few.
//! 2. The block's secrets. They change all together, because an envelope may open with any one of them.
//!
//! The main block's provider must also keep all bytes of a [binary] secret.

mod binary;
mod byte_count;
mod fetched;

use std::collections::HashSet;

use super::finding;
use crate::alter::{SHORTEST_KEY, with_altered_secrets};
use crate::check::{CheckResult, completed};
use crate::context::{Context, with_decryption_keys};
use crate::recording::{Observed, Received, Recording};
use crate::skip::Skip;
use crate::subject::Settings;
use byte_count::ServiceShare;

pub(super) fn check(context: &Context<'_>) -> CheckResult {
    let (settings, first) = context.request_new_key()?;
    let settings = with_decryption_keys(&settings);
    let read = Read::record(context, &settings, first.decision.metadata.as_deref())?;

    match Tracer::new(context).source_of(&read) {
        Source::Secret(name) => completed(binary::check(&read), name),
        Source::Guessable { expected, actual } => completed([finding(expected, actual)], ""),
    }
}

/// What a key depends on.
pub(crate) enum Source {
    /// The text names the secret.
    Secret(&'static str),
    /// Whoever has the metadata can compute or guess the key. The texts are those of the finding.
    Guessable {
        expected: &'static str,
        actual: String,
    },
}

/// Finds the sources of keys.
pub(crate) struct Tracer<'a> {
    context: &'a Context<'a>,
    /// What the component passed to `conceal-key`, for each key that had enough bytes from the service.
    sufficient_inputs: HashSet<Vec<Vec<u8>>>,
}

impl<'a> Tracer<'a> {
    pub(crate) fn new(context: &'a Context<'a>) -> Self {
        Self {
            context,
            sufficient_inputs: HashSet::new(),
        }
    }

    /// Finds the source of the key that `metadata` gives.
    pub(crate) fn trace(
        &mut self,
        settings: &Settings,
        metadata: Option<&str>,
    ) -> Result<Source, Skip> {
        let read = Read::record(self.context, settings, metadata)?;
        Ok(self.source_of(&read))
    }

    fn source_of(&mut self, read: &Read<'_>) -> Source {
        let ServiceShare::TooFew(bytes) = self.share_of_service(read) else {
            return Source::Secret("the service's response");
        };
        if read.needs_secrets_of_block() {
            return Source::Secret("the block's secrets");
        }

        if !read.has_service() {
            return Source::Guessable {
                expected: "a key that is derived from a secret attribute, or encrypted with one",
                actual: "the same key with other secrets, so the metadata alone gives the key"
                    .to_owned(),
            };
        }
        Source::Guessable {
            expected: "the key that the service returns, or one that is derived from it",
            actual: match bytes {
                0 => "the same key after the service's response has changed, so the metadata alone gives the key".to_owned(),
                _ => format!("a key of which the service's response decides only {bytes} of the required {SHORTEST_KEY} bytes"),
            },
        }
    }

    fn share_of_service(&mut self, read: &Read<'_>) -> ServiceShare {
        // Modified metadata gives hundreds of keys that differ only in their salt. Their secret is
        // the same, so its bytes are counted only once.
        let input = &read.usual.chosen;
        if self.sufficient_inputs.contains(input) && fetched::any_changes_key(read) {
            return ServiceShare::Enough;
        }

        let share = byte_count::share_of(read, &fetched::secrets(read));
        if share == ServiceShare::Enough {
            self.sufficient_inputs.insert(input.clone());
        }
        share
    }
}

/// A recorded request for the key of some metadata.
struct Read<'a> {
    context: &'a Context<'a>,
    recording: Recording,
    /// The replay without any change.
    usual: Observed,
}

impl<'a> Read<'a> {
    fn record(
        context: &'a Context<'a>,
        settings: &Settings,
        metadata: Option<&str>,
    ) -> Result<Self, Skip> {
        let (recording, _) = Recording::new(context, settings, metadata)?;
        let usual = recording.replay_unchanged(context)?;
        Ok(Self {
            context,
            recording,
            usual,
        })
    }

    fn has_service(&self) -> bool {
        !self.usual.requests.is_empty()
    }

    /// Replays the read with `other` in place of a value of its responses.
    fn replay_with(&self, value: &Received, other: &[u8]) -> Observed {
        value.replace(&self.recording, other).replay(self.context)
    }

    fn needs_secrets_of_block(&self) -> bool {
        let block = with_altered_secrets(&self.recording.settings);
        let changed = self.recording.with_settings(&block).replay(self.context);

        // An envelope fails to open with another secret. But with a service, an error may only mean
        // that the secret is no longer a well-formed credential.
        let fails_to_open = changed.key.is_err() && !self.has_service();
        changed.has_other_key(&self.usual) || fails_to_open
    }
}
