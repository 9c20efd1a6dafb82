//! Recognizes passphrases that are probably not what the user meant.

use keyhost_config::Config;
use keyhost_policy::descriptor::AttributeType;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text::is_invisible;

use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::chain::{Chain, Evaluation, Node};
use crate::keys::key_provider::graph::block::SecretUse;

/// Prefixes of secret references that another tool should have resolved, each with that tool's
/// name.
const REFERENCES: [(&str, &str); 5] = [
    ("op://", "`op run` or `op read`"),
    ("keeper://", "`ksm exec`"),
    ("ref+vault://", "`vals`"),
    ("ENC[AES256_GCM,", "`sops exec-env`"),
    ("${{", "GitHub Actions"),
];

/// Warns once per passphrase about whitespace or invisible characters that are probably unintended.
/// They are not trimmed, because existing keys depend on them. A credential, such as a PEM file,
/// gets a warning only if `evaluation` derives the key from it.
pub(crate) fn warn_about_stray_bytes(
    providers: &KeyProviders<'_>,
    chain: &Chain<'_>,
    evaluation: Option<&Evaluation>,
) {
    for (node, name, value) in passphrases(chain) {
        let address = &node.address;
        if let Some(problem) = stray_bytes(value)
            && is_key_material(node, value, evaluation)
            && providers.user.is_new_warning(format!("{address}.{name}"))
        {
            let message = message!(
                "`{name}` {problem}, which becomes part of the key",
                help = "supply only the passphrase itself; data that is already encrypted still needs the exact old value, as a fallback"
            );
            providers
                .blocks
                .components
                .log
                .warn(&address.to_string(), &message.to_string());
        }
    }
}

fn is_key_material(node: &Node<'_>, value: &str, evaluation: Option<&Evaluation>) -> bool {
    if node.provider.secret_use() == SecretUse::KeyMaterial {
        return true;
    }

    let value = Secret::new(value.as_bytes().to_vec());
    evaluation.is_some_and(|evaluation| evaluation.graph.derives_from(evaluation.key(), &value))
}

pub(crate) fn refuse_references(config: &Config, chain: &Chain<'_>) -> Result<()> {
    for (node, name, value) in passphrases(chain) {
        // `docker run --env-file` keeps the quotes around a value, so look past an opening quote.
        let value = value.trim_start().trim_start_matches(['"', '\'']);
        if let Some((prefix, tool)) = REFERENCES
            .iter()
            .find(|(prefix, _)| value.starts_with(prefix))
        {
            let message = format!(
                "`{name}` is an unresolved {prefix}… reference, which cannot encrypt new data"
            );
            let help = format!(
                "resolve it with {tool}; if data is already encrypted with the reference, keep that in a fallback method"
            );
            return Err(config
                .attribute_error(&node.address, name, message)
                .help(help)
                .into());
        }
    }

    Ok(())
}

/// The block, name and value of every passphrase attribute.
fn passphrases<'a>(chain: &'a Chain<'_>) -> impl Iterator<Item = (&'a Node<'a>, &'a str, &'a str)> {
    chain.nodes().flat_map(|node| {
        node.decoded
            .secrets
            .iter()
            .filter_map(move |(name, value)| {
                if node.descriptor.attribute(name)?.kind != AttributeType::Passphrase {
                    return None;
                }
                let text = str::from_utf8(value.expose()).ok()?;
                Some((node, name.as_str(), text))
            })
    })
}

fn stray_bytes(value: &str) -> Option<&'static str> {
    let problems = [
        (
            value.trim().contains('\n'),
            "has more than one line (such as the notes of a `pass` entry)",
        ),
        (value.starts_with(['\r', '\n']), "starts with a blank line"),
        (value.ends_with('\n'), "ends with a newline or blank line"),
        (value.contains('\r'), "contains a carriage return (CR)"),
        (
            value.starts_with('\u{feff}'),
            "starts with a byte order mark",
        ),
        (
            value.starts_with(char::is_whitespace),
            "starts with whitespace",
        ),
        (value.ends_with(char::is_whitespace), "ends with whitespace"),
        (
            value.contains(is_invisible),
            "contains a no-break space or another invisible character",
        ),
    ];

    problems
        .into_iter()
        .find_map(|(applies, problem)| applies.then_some(problem))
}
