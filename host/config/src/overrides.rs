//! Detects overrides with a surprising effect on keys, so that keyhost can warn about them.

use keyhost_policy::descriptor::METADATA_ALIAS_ATTRIBUTE;
use keyhost_secrets::message::message;

use super::document::{Attribute, Block, Body};
use super::module::is_module_file;
use super::source::Span;
use super::sources::Sources;

/// Removes `encrypted_metadata_alias` from overrides of a module's key providers. OpenTofu ignores
/// it there, and keyhost and OpenTofu have to agree on where metadata is stored.
pub(super) fn drop_aliases(sources: &mut Sources, base: &Body, over: &mut Body) {
    for block in &mut over.blocks {
        let Some(original) = counterpart(base, block) else {
            continue;
        };
        drop_aliases(sources, &original.body, &mut block.body);
        if block.name != "key_provider" || !is_in_module(sources, &original.span) {
            continue;
        }
        let is_alias = |attribute: &mut Attribute| attribute.name == METADATA_ALIAS_ATTRIBUTE;
        for alias in block.body.attributes.extract_if(.., is_alias) {
            let message = message!(
                "{METADATA_ALIAS_ATTRIBUTE} is ignored in an override, as in OpenTofu",
                help = "set it in the block at {}",
                sources.of(&original.span).place(&original.span)
            );
            let warning = sources.error(&alias.span, message).to_string();
            sources.warnings.push(warning);
        }
    }
}

/// The settings in the keyhost configuration file to which `over` gives another value, such as
/// `state.method`.
pub(super) fn replaced(sources: &Sources, base: &Body, over: &Body) -> Vec<String> {
    let value = |attribute: &Attribute| hcl::Expression::from(attribute.value.expression.clone());
    let is_replacement = |new: &&Attribute| {
        let old = base
            .attribute(&new.name)
            .filter(|old| old.name != "enforced");
        old.is_some_and(|old| !is_in_module(sources, &old.span) && value(old) != value(new))
    };
    let attributes = over.attributes.iter().filter(is_replacement);
    let mut names: Vec<_> = attributes.map(|attribute| attribute.name.clone()).collect();
    for block in &over.blocks {
        if let Some(original) = counterpart(base, block) {
            let name = Some(&block.name).filter(|name| *name != "encryption");
            let parts = name.into_iter().chain(&block.labels);
            let prefix = parts.fold(String::new(), |prefix, part| prefix + part + ".");
            let mut inner = replaced(sources, &original.body, &block.body);
            // A missing `aad` means empty associated data. Adding one therefore counts as a
            // replacement, because existing data would no longer decrypt.
            let has_aad = |block: &Block| block.body.attribute("aad").is_some();
            if has_aad(block) && !has_aad(original) && !is_in_module(sources, &original.span) {
                inner.push("aad".to_owned());
            }
            names.extend(inner.iter().map(|name| format!("{prefix}{name}")));
        }
    }
    names
}

fn counterpart<'a>(base: &'a Body, block: &Block) -> Option<&'a Block> {
    base.blocks
        .iter()
        .find(|other| other.name == block.name && other.labels == block.labels)
}

fn is_in_module(sources: &Sources, span: &Span) -> bool {
    is_module_file(sources.of(span).name())
}
