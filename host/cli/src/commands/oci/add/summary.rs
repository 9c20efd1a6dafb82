//! Shows a component, and how it differs from the one that it replaces.

use keyhost_config::components::ComponentSource;
use keyhost_oci::{Artifact, Policy};
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text;

use crate::commands::inspect::requirement;
use crate::commands::oci::Described;

/// A component's origin and details as labelled lines, which can be printed or compared.
pub(super) struct Summary {
    origin: Vec<String>,
    /// Empty if the component could not be loaded.
    details: Vec<String>,
}

impl Summary {
    pub(super) fn new(
        source: Option<&ComponentSource>,
        sha256: Option<Digest>,
        component: Option<&Described>,
    ) -> Self {
        let mut origin = Vec::new();
        origin.extend(source.map(|source| line("source", &source.reference)));
        origin.extend(sha256.map(|digest| line("sha256", &digest.to_string())));
        origin
            .extend(source.map(|source| line("signer", &Policy::describe(source.signer.as_ref()))));
        Self {
            origin,
            details: component.map(details).unwrap_or_default(),
        }
    }

    pub(super) fn render(&self, name: &str, artifact: &Artifact) -> String {
        let claims = [("code", "source"), ("licence", "licenses")].map(|(label, key)| {
            let claim = artifact.annotation(&format!("org.opencontainers.image.{key}"));
            line(
                label,
                claim
                    .filter(|it| !it.trim().is_empty())
                    .unwrap_or("not stated"),
            )
        });
        let lines = [&self.origin[..], &claims, &self.details].concat();
        format!("Component \"{name}\":\n  {}\n", lines.join("\n  "))
    }

    pub(super) fn changes_since(&self, old: &Self) -> String {
        let details = if old.details.is_empty() {
            "  (no earlier version is available to compare attributes and grants with)\n".to_owned()
        } else {
            diff(&old.details, &self.details)
        };
        match diff(&old.origin, &self.origin) + &details {
            changes if changes.is_empty() => "Changes: none\n".to_owned(),
            changes => format!("Changes:\n{changes}"),
        }
    }
}

fn diff(old: &[String], new: &[String]) -> String {
    let removed = old
        .iter()
        .filter(|line| !new.contains(line))
        .map(|line| format!("- {line}\n"));
    let added = new
        .iter()
        .filter(|line| !old.contains(line))
        .map(|line| format!("+ {line}\n"));
    removed.chain(added).collect()
}

fn line(label: &str, value: &str) -> String {
    format!("{label:<11}{}", shown_text::sanitize(value.trim_end()))
}

fn details(
    Described {
        contents,
        descriptor,
        ..
    }: &Described,
) -> Vec<String> {
    let mut lines = vec![
        line("type", &format!("{} {}", contents.kind, descriptor.id)),
        line("version", &descriptor.version),
    ];
    for attribute in &descriptor.attributes {
        let name = &attribute.name;
        let kind = attribute.kind;
        let requirement = requirement(attribute);
        let visibility = if kind.is_hidden() { ", secret" } else { "" };
        lines.push(line(
            "attribute",
            &format!(
                "{name} ({kind}, {requirement}{visibility}): {}",
                attribute.description
            ),
        ));
    }
    for output in &descriptor.outputs {
        let visibility = if output.is_secret { ", secret" } else { "" };
        lines.push(line(
            "output",
            &format!(
                "{} ({}{visibility}): {}",
                output.name, output.kind, output.description
            ),
        ));
    }
    let interface = &contents.interface;
    let grants = [
        interface
            .imports_secrets()
            .then_some("secrets: it sees the secret attributes of its blocks"),
        interface
            .imports_storage()
            .then_some("storage: it stores values between calls"),
        interface
            .imports_network()
            .then_some("network: it sends requests to the hosts that you name"),
        interface
            .is_kms()
            .then_some("kms: keyhost sends keys to the KMS endpoint that you pin"),
    ];
    if grants.iter().all(Option::is_none) {
        lines.push(line("needs", "no grants"));
    }
    lines.extend(
        grants
            .into_iter()
            .flatten()
            .map(|grant| line("needs", grant)),
    );
    if interface.may_choose_keys(contents.kind) {
        lines.push(line(
            "may need",
            "choose_keys: it can supply its own keys, which encrypt only with this grant",
        ));
    }
    lines
}
