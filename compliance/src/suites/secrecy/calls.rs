//! The calls that the secrecy checks make, and what an observer sees of them.

use std::collections::BTreeSet;

use keyhost_sandbox::observer::Outage;

use crate::context::{Context, with_decryption};
use crate::subject::{Failure, Kind, Lease, Settings, Subject};

/// Invalid metadata, so that error messages are also checked for leaks.
const BROKEN: [&str; 4] = [
    "{}",
    "{\"salt\":1,\"magic\":\"x\",\"iterations\":-1}",
    "[]",
    "x",
];

/// Where a secret could leak.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Channel {
    Results,
    Log,
}

pub(super) enum Call {
    Provide {
        metadata: Option<String>,
    },
    Token {
        host: String,
    },
    /// Opens, renews and closes a lease.
    Lease,
    /// Like `Lease`, but the service fails after the lease has been opened.
    FailingLease,
}

/// The calls for the component's kind, with their names for reports.
pub(super) fn list(
    context: &Context<'_>,
    settings: &Settings,
) -> Result<Vec<(String, Call)>, String> {
    Ok(match context.subject.kind() {
        Kind::CredentialsHelper => {
            let mut hosts = BTreeSet::from(["example.com".to_owned()]);
            hosts.extend(context.helper_case()?.0.answers.keys().cloned());
            let call = |host| (format!("the token for {host}"), Call::Token { host });
            hosts.into_iter().map(call).collect()
        }
        Kind::EphemeralResource => vec![("a lease".to_owned(), Call::Lease)],
        Kind::KeyProvider => {
            let first = context.subject.decide(settings, None);
            let stored = first.ok().and_then(|decision| decision.metadata);
            let valid = [
                ("a new key".to_owned(), None),
                ("a stored key".to_owned(), stored),
            ];
            let broken = BROKEN.map(|text| (format!("the metadata {text}"), Some(text.to_owned())));
            let calls = valid.into_iter().chain(broken);
            calls
                .map(|(name, metadata)| (name, Call::Provide { metadata }))
                .collect()
        }
    })
}

/// What one run of a call revealed through one `Channel`: its results or its log.
#[derive(Default)]
pub(super) struct Observation {
    pub(super) output: Vec<String>,
    /// The secrets that the component saw in plaintext.
    pub(super) secrets: Vec<Vec<u8>>,
    pub(super) succeeded: bool,
    /// The records in the component's storage. They are compared between runs but not searched for
    /// secrets: the host encrypts them, so they may hold a secret that the component fetched.
    records: Vec<(String, Vec<u8>)>,
}

impl Observation {
    pub(super) fn matches(&self, other: &Self) -> bool {
        self.output == other.output && self.records == other.records
    }
}

impl Call {
    pub(super) fn observe(
        &self,
        subject: &dyn Subject,
        settings: &Settings,
        channel: Channel,
    ) -> Observation {
        let mut seen = Observation::default();
        let mut record = |result: Result<String, Failure>| {
            let succeeded = result.is_ok();
            seen.secrets.extend(subject.visible_secrets());
            seen.output.extend(match channel {
                Channel::Results => vec![result.unwrap_or_else(|failure| failure.to_string())],
                Channel::Log => subject.log(),
            });
            succeeded
        };
        seen.succeeded = match self {
            Self::Provide { metadata } => {
                let decision = subject.decide(&with_decryption(settings), metadata.as_deref());
                record(decision.map(|key| format!("{:?} {}", key.metadata, key.made)))
            }
            Self::Token { host } => record(subject.answer(settings, host)),
            Self::Lease | Self::FailingLease => {
                subject.ephemeral(settings, true).is_ok_and(|resource| {
                    // A service needs its credentials again, and the host never shows `private`.
                    let mut imports = subject.imports().iter();
                    let may_hold_secrets =
                        imports.any(|it| it.starts_with("keyhost:plugin/secrets"));
                    let describe = |lease: Lease| {
                        let private = (!may_hold_secrets).then_some(lease.private);
                        format!("{private:?} {:?}", lease.renew_at)
                    };
                    let opened = resource.open();
                    let private = opened.as_ref().map(|opened| opened.lease.private.clone());
                    let private = private.unwrap_or_default();
                    let is_open =
                        record(opened.map(|it| format!("{:?} {}", it.values, describe(it.lease))));
                    let is_failing = matches!(self, Self::FailingLease);
                    resource.set_outage(is_failing.then_some(Outage::Status(503)));
                    record(resource.renew(&private).map(describe));
                    if channel == Channel::Results {
                        seen.records = resource.records();
                    }
                    record(resource.close(&private).map(|()| String::new()));
                    is_open
                })
            }
        };
        seen
    }
}
