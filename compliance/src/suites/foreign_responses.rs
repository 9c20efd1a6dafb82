//! Checks what a credentials helper or lease makes of a response that is not its service's.
//!
//! A proxy may answer with status 200 and its own login page, or with an empty body. A component
//! that takes either for a token hands the user a credential that does not work, and hides why. So
//! each response to `get` or `open` is replaced in turn in the successful examples, and the result
//! must be an error or the usual one. `service/damaged-response` has the same rule for keys.
//!
//! `renew` and `close` are left out, because they may rightly ignore the body of their response.

use std::collections::BTreeMap;

use keyhost_policy::kind::PluginKind;

use super::variations::{intended_fallbacks, successful_examples};
use crate::case::example::Example;
use crate::check::Finding;
use crate::context::Context;
use crate::subject::Settings;

/// How many responses of an example are replaced.
const MAXIMUM_RESPONSES: usize = 8;

const EXPECTED: &str = "an error; check the response's `content-type`, and that it has the secret";

const NEEDS_EXAMPLE: &str =
    "not covered: a proxy's page or an empty body; add a successful [[example]] with `http`";

/// At most one finding for each example.
pub(super) fn findings(context: &Context<'_>) -> Vec<Finding> {
    // Only the response of an example can be replaced together with its headers.
    let has_only_mock = context.service.has_mock() && successful_examples(context).next().is_none();
    if context.uses_network() && has_only_mock {
        context.note(NEEDS_EXAMPLE);
    }

    successful_examples(context)
        .filter_map(|(example, settings)| first_accepted(context, example, &settings))
        .collect()
}

fn first_accepted(
    context: &Context<'_>,
    example: &Example,
    settings: &Settings,
) -> Option<Finding> {
    let mut usual = Issued::by(context, example, settings)?;
    // A component may make up a secret itself, such as the password of a new user.
    let repeated = Issued::by(context, example, settings)?;
    usual
        .secrets
        .retain(|name, secret| repeated.secrets.get(name) == Some(secret));

    // An attribute's purpose may be to fall back to another source of tokens.
    let fallbacks = intended_fallbacks(context, settings);
    let may_fall_back =
        |answer: &str| !example.attributes.is_empty() || fallbacks.contains(&answer);

    for (position, &entry) in usual.entries.iter().enumerate().take(MAXIMUM_RESPONSES) {
        for body in [Body::Page, Body::Empty] {
            let Some(varied) = body.replacing(example, entry) else {
                continue;
            };
            let Some(issued) = Issued::by(context, &varied, settings) else {
                continue;
            };

            let actual = match &issued.answer {
                // An empty body may be how the service says that it has no token.
                Some(answer) if issued.answer != usual.answer => {
                    (body == Body::Page && !may_fall_back(answer)).then(|| answer.clone())
                }
                _ => issued.other_secret(&usual),
            };
            if let Some(actual) = actual {
                let case = format!(
                    "the example at line {}, if response {} {}",
                    example.line,
                    position + 1,
                    body.description()
                );
                return Some(Finding::new(case, EXPECTED, actual));
            }
        }
    }
    None
}

/// What replaces the body of a successful response.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Body {
    Page,
    Empty,
}

impl Body {
    /// The example with this body in one of its `http` entries. `None` if that is no success.
    fn replacing(self, example: &Example, entry: usize) -> Option<Example> {
        let mut example = example.clone();
        let entry = &mut example.http[entry];
        if !entry.status.is_success() {
            return None;
        }

        match self {
            Self::Page => entry.respond_with_proxy_page(),
            Self::Empty => entry.response.clear(),
        }
        Some(example)
    }

    fn description(self) -> &'static str {
        match self {
            Self::Page => "is a proxy's page of HTML",
            Self::Empty => "is empty",
        }
    }
}

/// The result of a helper's `get`, or of a lease's `open`.
struct Issued {
    /// The source of a helper's token.
    answer: Option<String>,
    /// A helper's fetched token or a lease's secret outputs, by their names in findings.
    secrets: BTreeMap<String, Vec<u8>>,
    /// For each request, the index of the example's `http` entry that responded.
    entries: Vec<usize>,
}

impl Issued {
    /// `None` if the call fails. So it is after a request that the example does not list, because
    /// the example does not show what the service makes of that.
    fn by(context: &Context<'_>, example: &Example, settings: &Settings) -> Option<Self> {
        let subject = context.subject;
        let (result, script) = context.service.play(example, || {
            if subject.kind() == PluginKind::CredentialsHelper {
                let (answer, token) = subject.token(settings, example.host.as_ref()?).ok()?;
                let token = token.map(|token| ("token".to_owned(), token));
                return Some((Some(answer), BTreeMap::from_iter(token)));
            }

            let is_seeded = true;
            let opened = subject.ephemeral(settings, is_seeded).ok()?.open().ok()?;
            let outputs = opened.secrets.into_iter();
            let named = outputs.map(|(name, secret)| (format!("value of `{name}`"), secret));
            Some((None, named.collect()))
        });

        let (answer, secrets) = result?;
        Some(Self {
            answer,
            secrets,
            entries: script.matched.into_iter().collect::<Option<_>>()?,
        })
    }

    fn other_secret(&self, usual: &Self) -> Option<String> {
        let mut secrets = usual.secrets.iter();
        let (name, _) = secrets.find(|(name, secret)| self.secrets.get(*name) != Some(secret))?;
        Some(format!("another {name}"))
    }
}
