//! `TF_ENCRYPTION`: an `encryption` block in the environment, which OpenTofu merges over the one in
//! the module's files.

use std::path::Path;

use keyhost_secrets::secret::Secret;

use crate::parse::document::{Block, Body};
use crate::parse::layout::ENVIRONMENT;
use crate::parse::merge::{normalise, override_with};
use crate::parse::reference;
use crate::parse::syntax::Syntax;
use crate::source::{ConfigError, Source};

/// The environment variable that holds OpenTofu's encryption settings.
pub const TF_ENCRYPTION: &str = "TF_ENCRYPTION";

/// Wraps the value of `TF_ENCRYPTION` as a source, unless it is blank. The value contains secrets,
/// so errors may show names from it but never values.
pub(crate) fn source(text: Option<&Secret>) -> Option<Source> {
    let text = String::from_utf8(text?.expose().to_vec()).ok()?;
    let source = Source::secret(TF_ENCRYPTION.to_owned(), text);
    let text = source.text().trim();
    // `keyhost exec` sets an invalid `keyhost_error` block to make `tofu` fail. It holds no
    // settings, so it is ignored here.
    (!text.is_empty() && !text.starts_with("keyhost_error ")).then_some(source)
}

/// Parses `TF_ENCRYPTION` as HCL or JSON, with or without the enclosing `encryption` and
/// `terraform` blocks.
pub(crate) fn parse(source: &Source) -> Result<Body, ConfigError> {
    let syntax = if source.text().trim_start().starts_with('{') {
        Syntax::Json
    } else {
        Syntax::Hcl
    };
    let mut body = syntax.parse(source, &ENVIRONMENT)?;
    normalise(&mut body);

    let is_encryption = |block: &Block| block.name == "encryption";
    let has_encryption_block = body.blocks.iter().any(is_encryption);
    if !has_encryption_block {
        return Ok(Body {
            attributes: Vec::new(),
            blocks: vec![Block {
                name: "encryption".to_owned(),
                labels: Vec::new(),
                span: source.start..source.start,
                body,
            }],
        });
    }

    match body.blocks.iter().find(|block| !is_encryption(block)) {
        None => Ok(body),
        Some(stray) => {
            let message = format!(
                "the {} block must be inside the encryption block",
                stray.name
            );
            Err(source.error(&stray.span, message))
        }
    }
}

/// Merges `over` into an inherited `TF_ENCRYPTION`, by the rules with which OpenTofu merges that
/// variable over a module. If the inherited value delegates to keyhost, `over` replaces it.
pub(super) fn merge(inherited: &Source, over: &str) -> Result<String, ConfigError> {
    let mut body = parse(inherited)?;
    if delegates_to_keyhost(&body) {
        return Ok(over.to_owned());
    }

    let over = parse(&Source::secret(TF_ENCRYPTION.to_owned(), over.to_owned()))?;
    override_with(&mut body, over);

    let inside: hcl::Body = body
        .blocks
        .iter()
        .flat_map(|block| &block.body.blocks)
        .map(to_hcl_block)
        .collect();
    crate::parse::template::format(inside)
        .map_err(|error| ConfigError::new(format!("failed to generate {TF_ENCRYPTION}: {error}")))
}

fn to_hcl_block(block: &Block) -> hcl::Block {
    let attributes = block.body.attributes.iter().map(|attribute| {
        let value = &attribute.value;
        // JSON writes a reference as a string, which must become a bare reference in HCL.
        let reference = if value.from_json {
            reference::path(value).and_then(|path| path.join(".").parse().ok())
        } else {
            None
        };
        let value = reference.unwrap_or_else(|| value.expression.clone());
        (attribute.name.clone(), hcl::Expression::from(value))
    });

    hcl::Block::builder(block.name.as_str())
        .add_labels(block.labels.iter().map(String::as_str))
        .add_attributes(attributes)
        .add_blocks(block.body.blocks.iter().map(to_hcl_block))
        .build()
}

/// Whether a parsed `TF_ENCRYPTION` makes `tofu` request its keys from keyhost. Such a value is
/// meant only for `tofu`. keyhost inherits it from `tofu`, but uses its own configuration.
pub(crate) fn delegates_to_keyhost(body: &Body) -> bool {
    body.blocks("encryption")
        .flat_map(|block| block.body.blocks("key_provider"))
        .any(calls_keyhost)
}

/// Whether a `key_provider` block runs keyhost.
pub(crate) fn calls_keyhost(provider: &Block) -> bool {
    if provider
        .labels
        .first()
        .is_none_or(|kind| kind != "external")
    {
        return false;
    }
    if command_words(provider).any(|word| word == "--keyhost-call") {
        return true;
    }

    // keyhost may be run through a wrapper, or have a version in its file name, so any word whose
    // file name starts with `keyhost` counts.
    let is_keyhost = |word: &str| {
        Path::new(word)
            .file_name()
            .and_then(|name| name.to_str())
            .is_some_and(|name| name.starts_with("keyhost"))
    };
    command_words(provider)
        .skip_while(|word| !is_keyhost(word))
        .skip(1)
        .any(|word| word == "external")
}

/// The literal words of a block's `command`.
pub(crate) fn command_words(provider: &Block) -> impl Iterator<Item = &str> {
    provider
        .body
        .attribute("command")
        .and_then(|command| command.value.expression.as_array())
        .into_iter()
        .flatten()
        .filter_map(|word| word.as_str())
}

#[cfg(test)]
mod tests {
    use super::{ConfigError, Source, TF_ENCRYPTION};

    fn merge(text: &str, over: &str) -> Result<String, ConfigError> {
        super::merge(
            &Source::secret(TF_ENCRYPTION.to_owned(), text.to_owned()),
            over,
        )
    }

    const GENERATED: &str =
        "method \"aes_gcm\" \"ours\" {}\nstate {\n  method = method.aes_gcm.ours\n}\n";

    #[test]
    fn generated_settings_are_merged_over_inherited_ones() {
        let hcl = r#"encryption {
  key_provider "pbkdf2" "a" {
    passphrase = "a $${b} \"c\""
  }
  method "aes_gcm" "a" {
    keys = key_provider.pbkdf2.a
  }
  state {
    method   = method.aes_gcm.a
    enforced = true
  }
}"#;
        let json = r#"{
  "key_provider": {"pbkdf2": {"a": {"passphrase": "a $${b} \"c\""}}},
  "method": {"aes_gcm": {"a": {"keys": "key_provider.pbkdf2.a"}}},
  "state": {"method": "${method.aes_gcm.a}", "enforced": true}
}"#;
        let expected = r#"key_provider "pbkdf2" "a" {
  passphrase = "a $${b} \"c\""
}

method "aes_gcm" "a" {
  keys = key_provider.pbkdf2.a
}

state {
  method = method.aes_gcm.ours
  enforced = true
}

method "aes_gcm" "ours" {}
"#;
        for text in [hcl, json] {
            assert_eq!(merge(text, GENERATED).expect(text), expected);
        }
    }

    #[test]
    fn template_markers_in_merged_strings_stay_escaped() {
        for string in [
            r#""$${a} %%%{b}""#,
            r#""$${a} %$${b}""#,
            r#""%%{a} $$${b}""#,
        ] {
            let value = format!("[{string}, {{ {string} = {string} }}]");
            let text = format!("key_provider \"a\" \"b\" {{\n  c = {value}\n}}\n");
            let merged = merge(&text, GENERATED).expect("merged");
            assert_eq!(merged.matches(string).count(), 3, "{merged}");
        }
    }

    #[test]
    fn inherited_settings_that_call_keyhost_are_replaced() {
        let text = r#"key_provider "external" "k" { command = ["/bin/keyhost", "external", "x"] }"#;
        assert_eq!(merge(text, GENERATED).expect("text"), GENERATED);
    }
}
