//! Checks that a secret's characters do not become part of a request's syntax.

use super::Generated;
use crate::check::{CheckResult, completed_cases};

pub(super) fn check(generated: &Generated<'_>) -> CheckResult {
    let mut findings = Vec::new();
    let mut count = 0;
    for attribute in generated
        .probe
        .attributes
        .iter()
        .filter(|it| it.kind.is_hidden())
    {
        let base = generated
            .blocks
            .bases()
            .find_map(|it| Some((&it.block, it.block.get(&attribute.name)?.as_str()?)));
        // A secret may be a whole query or document on purpose, such as a shared access signature.
        let Some((base, secret)) = base.filter(|it| !it.1.contains(['&', '"'])) else {
            continue;
        };
        count += 1;
        for (syntax, before, ending) in [("query or form", "=", "&zq7=1"), ("JSON", "\"", "\"zq7")]
        {
            let block = base.with(attribute, Some(&format!("{secret}{ending}").into()));
            let Some(request) = generated.probe.request(&block) else {
                continue;
            };
            // `&` means nothing in a JSON string, or in a header.
            let mut texts = request
                .bodies()
                .chain([request.url.as_str()])
                .filter(|it| it.starts_with(['{', '[']) == (syntax == "JSON"));
            if texts.any(|it| it.contains(&format!("{before}{secret}{ending}"))) {
                let expected = format!("`{}` escaped in the {syntax}, or an error", attribute.name);
                findings.push(generated.finding(&block, &expected, "its characters as they are"));
            }
        }
    }
    completed_cases(findings, count, "secrets")
}
