//! Checks that a secret's characters do not become part of a request's syntax.
//!
//! The check appends an ending such as `&zq7=1` to the secret, and fails if a URL or body has it
//! unescaped. A generated block shows only the first request, and the examples show the later ones.

use keyhost_policy::descriptor::Attribute;

use super::Generated;
use crate::case::Declaration;
use crate::check::{CheckResult, completed_cases};
use crate::generator::TrialBlock;
use crate::suites::variations::ExampleSecret;

/// A syntax in which a request may hold a secret.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestSyntax {
    Form,
    Json,
}

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let mut findings = Vec::new();
    let mut count = 0;
    for (index, attribute) in generated.probe.attributes.iter().enumerate() {
        if !attribute.kind.is_hidden() {
            continue;
        }

        let name = &attribute.name;
        let base = generated
            .blocks
            .bases()
            .find_map(|trial| Some((&trial.block, trial.block.get(name)?.as_str()?)));
        let Some((base, secret)) = base.filter(|(_, secret)| is_single_value(secret)) else {
            continue;
        };

        count += 1;
        for syntax in [RequestSyntax::Form, RequestSyntax::Json] {
            let block = unescaped_in_first_request(generated, attribute, syntax, base, secret)
                .or_else(|| unescaped_in_example(generated, attribute, syntax));
            if let Some(block) = block {
                let expected = format!("`{name}` escaped in the {}, or an error", syntax.name());
                findings.push(generated.finding(&block, &expected, "its characters as they are"));
            }
        }

        if is_unseen(generated, index, name) {
            generated.context.note(&format!(
                "not covered: the escaping of `{name}`, because neither the first request nor an example sends it"
            ));
        }
    }

    completed_cases(findings, count, "secrets")
}

/// A secret may be a whole query or document on purpose, such as a shared access signature.
fn is_single_value(secret: &str) -> bool {
    !secret.contains(['&', '"'])
}

/// The block that shows the mistake, if `base` has it.
fn unescaped_in_first_request(
    generated: &Generated<'_>,
    attribute: &Attribute,
    syntax: RequestSyntax,
    base: &TrialBlock,
    secret: &str,
) -> Option<TrialBlock> {
    let secret = syntax.with_ending(secret);
    let block = base.with(attribute, Some(&secret.as_str().into()));
    let request = generated.probe.request(&block)?;

    let mut texts = request.bodies().chain([request.url.as_str()]);
    texts
        .any(|text| syntax.is_unescaped(&secret, text))
        .then_some(block)
}

/// The block that shows the mistake, if an example has it.
fn unescaped_in_example(
    generated: &Generated<'_>,
    attribute: &Attribute,
    syntax: RequestSyntax,
) -> Option<TrialBlock> {
    ExampleSecret::all(generated.context, &attribute.name)
        .filter(|original| is_single_value(&original.value))
        .find_map(|original| {
            let secret = syntax.with_ending(&original.value);
            let texts = original.urls_and_bodies_with(&secret);
            if !texts.iter().any(|text| syntax.is_unescaped(&secret, text)) {
                return None;
            }

            let block = TrialBlock::of(&original.settings, generated.probe.descriptor);
            Some(block.with(attribute, Some(&secret.into())))
        })
}

/// Whether the component may send the secret in a request that this check does not reach.
fn is_unseen(generated: &Generated<'_>, index: usize, name: &str) -> bool {
    let context = generated.context;
    let may_be_sent =
        generated.probe.sees_secrets() && !context.declares(Declaration::NoEffect, name);

    may_be_sent
        && !generated.blocks.has_effect(index)
        && !ExampleSecret::all(context, name).any(|secret| secret.affects_requests())
}

impl RequestSyntax {
    fn name(self) -> &'static str {
        match self {
            Self::Form => "query or form",
            Self::Json => "JSON",
        }
    }

    /// The secret, followed by text that would end its value.
    fn with_ending(self, secret: &str) -> String {
        match self {
            Self::Form => format!("{secret}&zq7=1"),
            Self::Json => format!("{secret}\"zq7"),
        }
    }

    /// Whether a URL or body in this syntax has the secret as it is. `&` means nothing in a JSON
    /// string, or in a header.
    fn is_unescaped(self, secret: &str, text: &str) -> bool {
        let is_json = text.starts_with(['{', '[']);
        match self {
            Self::Form => !is_json && text.contains(&format!("={secret}")),
            Self::Json => is_json && text.contains(&format!("\"{secret}")),
        }
    }
}
