//! What one run of a call shows, and the search for a secret in that.

use std::collections::BTreeSet;

use keyhost_sandbox::plugins::ephemeral_resource::Lease;
use serde_json::{Map, Value};

use super::Channel;
use crate::context::Context;
use crate::hosted::HostedEphemeral;
use crate::leak::{self, CREDENTIAL, Public};
use crate::service::take_credentials;
use crate::subject::Failure;
use crate::twin::Shown;

#[derive(Default)]
pub(super) struct Observation {
    /// The result or error of each step.
    results: Vec<String>,
    log: Vec<String>,
    /// A lease's outputs that are not marked secret.
    pub(super) plain_outputs: Map<String, Value>,
    /// The secrets that the component saw in plaintext.
    secrets: Vec<Vec<u8>>,
    /// The credentials in the component's `Authorization` headers.
    credentials: BTreeSet<Vec<u8>>,
    /// The errors among the `results`.
    errors: String,
    pub(super) succeeded: bool,
    /// How many requests the call sent. For a lease, these are only the ones of `open`.
    pub(super) requests: u64,
    /// The component's stored records, without their values if those may hold its secrets. They are
    /// compared between runs but not searched: the host encrypts them, so a fetched secret is safe.
    records: Vec<(String, Vec<u8>)>,
}

impl Observation {
    /// Records the call that has just returned, and returns whether it succeeded. The secrets,
    /// credentials and log are those of this thread's last call only.
    pub(super) fn record(
        &mut self,
        context: &Context<'_>,
        result: Result<String, Failure>,
    ) -> bool {
        let succeeded = result.is_ok();
        self.secrets.extend(context.subject.visible_secrets());
        self.credentials.extend(take_credentials());
        self.log.extend(context.subject.log());

        let text = result.unwrap_or_else(|failure| failure.to_string());
        if !succeeded {
            self.errors += &text;
        }
        self.results.push(text);

        succeeded
    }

    /// Opens, renews and closes a lease, and returns whether it opened.
    pub(super) fn record_lease(
        &mut self,
        context: &Context<'_>,
        resource: &HostedEphemeral<'_>,
    ) -> bool {
        // A component that can read secrets may keep them in a lease's private state, because
        // `renew` and `close` must authenticate too. The host never shows that state.
        let may_hold_secrets = context
            .subject
            .imports()
            .iter()
            .any(|import| import.starts_with("keyhost:plugin/secrets"));
        let describe = |lease: Lease| {
            let private = (!may_hold_secrets).then_some(lease.private);
            format!("{private:?} {:?}", lease.renew_at)
        };

        // `renew` and `close` both get the private state from `open`, which `close` must accept
        // even after a renewal. If `open` fails, they get an empty one, and are still observed.
        let opened = resource.open();
        let private = opened
            .as_ref()
            .map(|opened| opened.lease.private.clone())
            .unwrap_or_default();
        if let Ok(opened) = &opened {
            self.plain_outputs.clone_from(&opened.values);
        }
        let result = opened.map(|opened| format!("{:?} {}", opened.values, describe(opened.lease)));
        let is_open = self.record(context, result);
        self.requests = resource.requests();

        self.record(context, resource.renew(&private).map(describe));
        self.records = resource.records();
        // A network component that can read secrets may keep them in a record too. Only the
        // names of its records, which are not encrypted, are compared.
        if may_hold_secrets && context.uses_network() {
            for (_, value) in &mut self.records {
                value.clear();
            }
        }

        let closed = resource.close(&private).map(|()| String::new());
        self.record(context, closed);
        is_open
    }

    /// Describes the output that contains a secret or a credential, unless `excuse` accepts that
    /// value.
    pub(super) fn leak(
        &self,
        context: &Context<'_>,
        public: &Public,
        channel: Channel,
        excuse: &dyn Fn(&[u8]) -> bool,
    ) -> Option<String> {
        self.leaked_secret(context, public, channel, excuse)
            .or_else(|| self.leaked_credential(context, public, channel, excuse))
    }

    /// Only a whole credential counts, because a part of it may be a public ID.
    fn leaked_credential(
        &self,
        context: &Context<'_>,
        public: &Public,
        channel: Channel,
        excuse: &dyn Fn(&[u8]) -> bool,
    ) -> Option<String> {
        // A lease may return its credential, so of the results, only the errors are searched.
        let messages = match channel {
            Channel::Results => self.errors.clone(),
            Channel::Log => self.log.concat(),
        };
        context
            .until_timeout(&self.credentials)
            .any(|credential| public.is_whole_leak(&messages, credential) && !excuse(credential))
            .then(|| format!("output that contains {CREDENTIAL}"))
    }

    /// A fragment of a secret counts too. The first search decides whether there is a leak, and the
    /// others only find its place.
    fn leaked_secret(
        &self,
        context: &Context<'_>,
        public: &Public,
        channel: Channel,
        excuse: &dyn Fn(&[u8]) -> bool,
    ) -> Option<String> {
        let text = self.output(channel).concat();
        let secret = context
            .until_timeout(&self.secrets)
            .find(|secret| public.is_leak(&text, secret) && !excuse(secret))?;

        let output = self
            .plain_outputs
            .iter()
            .find(|(_, value)| public.is_leak(&value.to_string(), secret));
        Some(match output {
            Some((name, _)) if channel == Channel::Results => leak::in_output(name),
            // This is still a finding, but its text advises a random value for the secret.
            _ if leak::resembles_word(secret) => leak::word_note("output that"),
            _ => "output that contains a secret".to_owned(),
        })
    }

    pub(super) fn output(&self, channel: Channel) -> &[String] {
        match channel {
            Channel::Results => &self.results,
            Channel::Log => &self.log,
        }
    }

    /// What must be the same with other secrets. A failure counts only through its text.
    pub(super) fn shown(&self, channel: Channel) -> Shown {
        let text = match channel {
            Channel::Results => format!("{:?} {:?}", self.results, self.records),
            Channel::Log => format!("{:?}", self.log),
        };
        Shown {
            text,
            failures: Vec::new(),
        }
    }
}
