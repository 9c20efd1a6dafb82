//! Renews and revokes a secret's lease, or a token.
//!
//! <https://openbao.org/api-docs/system/leases/> and <https://openbao.org/api-docs/auth/token/>

use keyhost_guest::ephemeral_resource::Lease;
use keyhost_guest::log;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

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
        /// Whether one of its policies normally lets it look up and revoke itself.
        manages_itself: bool,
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
                manages_itself: (auth["policies"].as_array().into_iter().flatten())
                    .any(|policy| policy == "default" || policy == "root"),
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
            subject,
        })
    }

    pub(crate) fn parse(private: &str) -> Result<Self, String> {
        serde_json::from_str(private).map_err(|_| "there is no such lease".to_owned())
    }

    pub(crate) fn first_lease(&self, now: u64) -> Result<Lease, String> {
        let end = (self.seconds > 0).then(|| now.saturating_add(self.seconds));
        self.lease(end, self.is_renewable)
    }

    /// The host retries a failed renewal.
    pub(crate) fn renew(&self, now: u64) -> Result<Lease, String> {
        let (server, endpoint, mut body) = match &self.subject {
            Subject::Secret { id } => (
                self.server.clone(),
                "sys/leases/renew",
                json!({ "lease_id": id }),
            ),
            Subject::Token { token, .. } => (self.using(token), "auth/token/renew-self", json!({})),
        };
        body["increment"] = self.seconds.into();
        let response = server.send(endpoint, endpoint, Some(&body))?;
        let terms = self.subject.terms(&response);
        let seconds = terms["lease_duration"].as_u64();
        let seconds = seconds.ok_or("the response to the renewal has no lease_duration")?;
        let is_last = seconds < self.seconds || terms["renewable"] == false;
        if is_last {
            let message = format!(
                "the lease of {} has reached its maximum lifetime, and ends in {seconds} s; to keep it longer, raise its max_ttl",
                self.path
            );
            log::write(log::Level::Warn, &message);
        }
        self.lease(Some(now.saturating_add(seconds)), !is_last)
    }

    pub(crate) fn revoke(&self) -> Result<(), String> {
        let (result, kind, name) = match &self.subject {
            Subject::Secret { id } => (self.revoke_secret(id), "ID", id),
            Subject::Token { accessor, .. } if accessor.is_empty() => return Ok(()),
            Subject::Token {
                token,
                accessor,
                manages_itself,
            } => (
                self.revoke_token(token, accessor, *manages_itself),
                "accessor",
                accessor,
            ),
        };
        result.map_err(|failure| {
            let skipped = name.chars().count().saturating_sub(SHOWN_CHARACTERS);
            format!(
                "the lease of {} whose {kind} ends in {} was not revoked, and stays valid until it expires: {}",
                self.path,
                String::from_iter(name.chars().skip(skipped)),
                String::from(failure)
            )
        })
    }

    /// A policy can limit the first form to the leases of one path. `bao` itself uses the second.
    fn revoke_secret(&self, id: &str) -> Result<(), Failure> {
        let revoke = |suffix: &str, body| self.server.insist("sys/leases/revoke", suffix, &body);
        match revoke(&format!("/{id}"), json!({ "sync": true })) {
            Err(failure) if failure.is_denied() => {
                revoke("", json!({ "lease_id": id, "sync": true }))
            }
            result => result,
        }
        .map(drop)
    }

    /// The server denies the requests of a token that has ended, and those of one without
    /// permission, in the same way.
    fn revoke_token(
        &self,
        token: &str,
        accessor: &str,
        manages_itself: bool,
    ) -> Result<(), Failure> {
        let own = self.using(token);
        match own.insist("auth/token/revoke-self", "", &json!({})) {
            Err(failure) if failure.is_denied() => {}
            result => return result.map(drop),
        }
        let lookup = "auth/token/lookup-self";
        if manages_itself && (own.send(lookup, lookup, None)).is_err_and(|it| it.is_denied()) {
            return Ok(());
        }
        let body = json!({ "accessor": accessor });
        (self.server.insist("auth/token/revoke-accessor", "", &body)).map(drop)
    }

    fn using(&self, token: &str) -> Server {
        Server {
            token: token.to_owned(),
            ..self.server.clone()
        }
    }

    /// The host renews ahead of `renew_at`.
    fn lease(&self, end: Option<u64>, is_renewable: bool) -> Result<Lease, String> {
        Ok(Lease {
            private: serde_json::to_string(self).map_err(|error| error.to_string())?,
            renew_at: end.filter(|_| is_renewable),
            ends_at: end,
        })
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
