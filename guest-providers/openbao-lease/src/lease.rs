//! Renews and revokes a secret's lease, or a token.
//!
//! <https://openbao.org/api-docs/system/leases/> and <https://openbao.org/api-docs/auth/token/>

use keyhost_guest::ephemeral_resource::Lease;
use keyhost_guest::log;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wasip2::clocks::wall_clock;

use crate::server::{Failure, Server};

/// How many characters of a lease's ID or a token's accessor a message shows. They are enough to
/// find it in a list.
const SHOWN_CHARACTERS: usize = 8;

/// The private state of a lease. It has the token, because only `open` gets the block.
#[derive(Serialize, Deserialize)]
pub(crate) struct State {
    server: Server,
    path: String,
    /// The first lifetime, which each renewal asks for again. Zero if it never expires.
    seconds: u64,
    is_renewable: bool,
    /// When the lease ends, unless it never does.
    end: Option<u64>,
    subject: Subject,
}

#[derive(Serialize, Deserialize)]
enum Subject {
    Secret {
        id: String,
    },
    Token {
        token: String,
        /// Empty for a batch token, which the server does not store and so cannot revoke.
        accessor: String,
        /// Whether the token has a limited number of uses, which a renewal must not spend.
        is_counted: bool,
    },
}

impl State {
    /// Returns `None` if the response has no lease, as for a stored secret.
    pub(crate) fn of(server: Server, path: &str, response: &Value) -> Option<Self> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let auth = &response["auth"];
        let subject = match text(&response["lease_id"]) {
            _ if auth.is_object() => Subject::Token {
                token: text(&auth["client_token"]),
                accessor: text(&auth["accessor"]),
                is_counted: auth["num_uses"].as_u64().is_some_and(|uses| uses > 0),
            },
            id if id.is_empty() => return None,
            id => Subject::Secret { id },
        };
        let terms = subject.terms(response);
        Some(Self {
            server,
            path: path.to_owned(),
            seconds: terms["lease_duration"].as_u64().unwrap_or(0),
            is_renewable: terms["renewable"] == true,
            end: None,
            subject,
        })
    }

    pub(crate) fn parse(private: &str) -> Result<Self, String> {
        serde_json::from_str(private).map_err(|_| "there is no such lease".to_owned())
    }

    pub(crate) fn first_lease(self, now: u64) -> Result<Lease, String> {
        let end = (self.seconds > 0).then(|| now.saturating_add(self.seconds));
        self.lease(end)
    }

    /// The host retries a failed renewal.
    pub(crate) fn renew(mut self, now: u64) -> Result<Lease, String> {
        let renew = |server: &Server, endpoint, mut body: Value| {
            body["increment"] = self.seconds.into();
            server.send(endpoint, endpoint, Some(&body))
        };
        let response = match &self.subject {
            Subject::Secret { id } => {
                renew(&self.server, "sys/leases/renew", json!({ "lease_id": id }))
            }
            Subject::Token {
                token,
                accessor,
                is_counted,
            } => {
                let own = || renew(&self.using(token), "auth/token/renew-self", json!({}));
                let body = json!({ "accessor": accessor });
                let by_accessor = || renew(&self.server, "auth/token/renew-accessor", body);
                match is_counted {
                    true => by_accessor(),
                    false => unless_denied(own(), by_accessor),
                }
            }
        }?;
        let terms = self.subject.terms(&response);
        let seconds = terms["lease_duration"].as_u64();
        let seconds = seconds.ok_or("the response to the renewal has no lease_duration")?;
        let is_last = seconds < self.seconds || terms["renewable"] == false;
        if is_last {
            let message = format!(
                "the lease of {} has reached its maximum lifetime, and ends in {seconds} s; to keep it longer, raise its max_ttl or use a token that lasts longer",
                self.path
            );
            log::write(log::Level::Warn, &message);
        }
        self.is_renewable = !is_last;
        self.lease(Some(now.saturating_add(seconds)))
    }

    pub(crate) fn revoke(&self) -> Result<(), String> {
        let server = &self.server;
        let (result, kind, name) = match &self.subject {
            Subject::Secret { id } => {
                // A policy can limit the first form to the leases of one path. `bao` uses the second.
                let revoke = |suffix: &str, body| server.insist("sys/leases/revoke", suffix, &body);
                let limited = revoke(&format!("/{id}"), json!({ "sync": true }));
                let general = || revoke("", json!({ "lease_id": id, "sync": true }));
                (unless_denied(limited, general), "ID", id)
            }
            Subject::Token { accessor, .. } if accessor.is_empty() => return Ok(()),
            Subject::Token {
                token, accessor, ..
            } => {
                let own = (self.using(token)).insist("auth/token/revoke-self", "", &json!({}));
                let body = json!({ "accessor": accessor });
                let by_accessor = || server.insist("auth/token/revoke-accessor", "", &body);
                (unless_denied(own, by_accessor), "accessor", accessor)
            }
        };
        // The server denies the requests of a token that has ended, and those of one without
        // permission or from another network, in the same way.
        let has_ended = || self.end.is_some_and(|end| end <= wall_clock::now().seconds);
        let cause = match result {
            Ok(_) => return Ok(()),
            Err(failure) if failure.is_denied() && has_ended() => return Ok(()),
            Err(failure) if failure.is_denied() && server.rejects_token() => format!(
                "{}; if the token has expired, the lease ended with it",
                String::from(failure)
            ),
            Err(failure) => failure.into(),
        };
        let skipped = name.chars().count().saturating_sub(SHOWN_CHARACTERS);
        Err(format!(
            "the lease of {} whose {kind} ends in {} was not revoked, and may stay valid until it expires: {cause}",
            self.path,
            String::from_iter(name.chars().skip(skipped))
        ))
    }

    fn using(&self, token: &str) -> Server {
        Server {
            token: token.to_owned(),
            ..self.server.clone()
        }
    }

    /// The host renews ahead of `renew_at`.
    fn lease(mut self, end: Option<u64>) -> Result<Lease, String> {
        self.end = end;
        Ok(Lease {
            private: serde_json::to_string(&self).map_err(|error| error.to_string())?,
            renew_at: end.filter(|_| self.is_renewable),
            ends_at: end,
        })
    }
}

/// Returns `first`, or tries `second` if the server denied it.
fn unless_denied(
    first: Result<Value, Failure>,
    second: impl FnOnce() -> Result<Value, Failure>,
) -> Result<Value, Failure> {
    match first {
        Err(failure) if failure.is_denied() => second(),
        result => result,
    }
}

impl Subject {
    /// The part of a response that has `lease_duration` and `renewable`.
    fn terms<'a>(&self, response: &'a Value) -> &'a Value {
        match self {
            Self::Secret { .. } => response,
            Self::Token { .. } => &response["auth"],
        }
    }
}
