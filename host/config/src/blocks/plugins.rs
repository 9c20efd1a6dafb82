//! The blocks that configure components: key providers, credentials helpers and ephemeral
//! resources.

use std::collections::BTreeMap;

use keyhost_policy::descriptor::{METADATA_ALIAS_ATTRIBUTE, TOKENS_ATTRIBUTE};
use keyhost_policy::kind::PluginKind;

use crate::load::source_map::Sources;
use crate::parse::document::{Attribute, Block, Body};
use crate::parse::reference::Address;
use crate::source::ConfigError;

/// The blocks by address.
pub(crate) type ComponentBlocks = BTreeMap<Address, ComponentBlock>;

/// A block that has not been decoded yet. The component's descriptor declares its attributes.
pub(crate) struct ComponentBlock {
    pub(crate) block: Block,
    /// The key under which a key provider's metadata is stored: its alias, or else its address.
    pub(crate) metadata_key: String,
    /// The `tokens` of a credentials helper.
    pub(crate) tokens: Option<Attribute>,
}

/// Collects the blocks, and rejects duplicate addresses.
pub(crate) fn component_blocks(
    sources: &Sources,
    body: &Body,
) -> Result<ComponentBlocks, ConfigError> {
    let mut found = ComponentBlocks::new();
    let encryption = body.blocks("encryption");
    let inside = encryption.flat_map(|block| &block.body.blocks);
    for block in inside.chain(&body.blocks) {
        let mut plugins = PluginKind::ALL.into_iter();
        let Some(plugin) = plugins.find(|plugin| plugin.block() == block.name) else {
            continue;
        };
        let label = |position| block.labels.get(position).map_or("", String::as_str);
        let address = Address::new(plugin, label(0), label(1));
        let duplicate_message = format!("{address} is configured twice");
        let mut block = block.clone();
        // The host handles these attributes, so the component does not receive them.
        let mut take = |name| {
            let mut attributes = block.body.attributes.iter();
            let position = attributes.position(|attribute| attribute.name == name)?;
            Some(block.body.attributes.remove(position))
        };
        let (alias, tokens) = match plugin {
            PluginKind::KeyProvider => (take(METADATA_ALIAS_ATTRIBUTE), None),
            PluginKind::CredentialsHelper => (None, take(TOKENS_ATTRIBUTE)),
            PluginKind::EphemeralResource => (None, None),
        };
        let alias = alias
            .map(|alias| alias_string(sources, &alias))
            .transpose()?;
        let alias = alias.filter(|alias| !alias.is_empty());
        let span = block.span.clone();
        let block = ComponentBlock {
            block,
            metadata_key: alias.unwrap_or_else(|| address.to_string()),
            tokens,
        };
        if found.insert(address, block).is_some() {
            return Err(sources.error(&span, duplicate_message));
        }
    }
    Ok(found)
}

/// Reads `encrypted_metadata_alias`. Metadata is stored under the alias, so it must be a literal
/// that cannot change between runs.
fn alias_string(sources: &Sources, alias: &Attribute) -> Result<String, ConfigError> {
    let expression = &alias.value.expression;
    let string = expression.as_str().map(str::to_owned);
    string
        .or_else(|| expression.as_number().map(ToString::to_string))
        .ok_or_else(|| {
            let message = format!("{METADATA_ALIAS_ATTRIBUTE} must be a string without variables");
            sources.error(&alias.span, message)
        })
}

/// Rejects all blocks except those that configure a plugin, such as `key_provider`, and the
/// `encryption` block around them.
pub(crate) fn only_plugins(sources: &Sources, body: &Body) -> Result<(), ConfigError> {
    let is_encryption = |block: &&Block| block.name == "encryption";
    let inside = body.blocks.iter().filter(is_encryption);
    let inside = inside.flat_map(|block| &block.body.blocks);
    let outside = body.blocks.iter().filter(|block| !is_encryption(block));
    let mut others = outside.chain(inside).filter(|block| {
        let mut kinds = PluginKind::ALL.iter();
        kinds.all(|kind| kind.block() != block.name)
    });
    let error = |block: &Block| sources.error(&block.span, "only plugin blocks are allowed here");
    others.next().map_or(Ok(()), |block| Err(error(block)))
}
