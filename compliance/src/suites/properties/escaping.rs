//! Checks that a secret's characters do not become part of a request's syntax.

use super::Generated;
use crate::check::{CheckResult, completed_cases};

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let mut findings = Vec::new();
    let mut count = 0;
    for attribute in &generated.probe.attributes {
        if !attribute.kind.is_hidden() {
            continue;
        }

        let base = generated
            .blocks
            .bases()
            .find_map(|trial| Some((&trial.block, trial.block.get(&attribute.name)?.as_str()?)));
        let Some((base, secret)) = base else {
            continue;
        };
        // A secret may be a whole query or document on purpose, such as a shared access signature.
        if secret.contains(['&', '"']) {
            continue;
        }

        count += 1;
        for (syntax, before, ending) in [("query or form", "=", "&zq7=1"), ("JSON", "\"", "\"zq7")]
        {
            let block = base.with(attribute, Some(&format!("{secret}{ending}").into()));
            let Some(request) = generated.probe.request(&block) else {
                continue;
            };

            // `&` means nothing in a JSON string, or in a header.
            let is_unescaped = request
                .bodies()
                .chain([request.url.as_str()])
                .filter(|text| text.starts_with(['{', '[']) == (syntax == "JSON"))
                .any(|text| text.contains(&format!("{before}{secret}{ending}")));
            if is_unescaped {
                let expected = format!("`{}` escaped in the {syntax}, or an error", attribute.name);
                findings.push(generated.finding(&block, &expected, "its characters as they are"));
            }
        }
    }

    completed_cases(findings, count, "secrets")
}
