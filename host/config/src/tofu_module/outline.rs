//! Reads the declarations in a module's own `encryption` block, without evaluating it.

use std::collections::BTreeSet;
use std::iter;
use std::path::Path;

use keyhost_policy::descriptor::METADATA_ALIAS_ATTRIBUTE;

use crate::blocks::target::TargetName;
use crate::load::inputs::Inputs;
use crate::load::module::ModuleFiles;
use crate::load::read::read;
use crate::load::tf_encryption;
use crate::parse::document::{Block, Body};
use crate::parse::layout::MODULE_FILE;
use crate::parse::merge::{normalise, override_with};
use crate::parse::reference;
use crate::parse::syntax::Syntax;

/// The methods and targets that `tofu` finds in a module.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Outline {
    /// Whether the directory contains module files.
    pub is_module: bool,
    /// The declared methods, as `method.TYPE.NAME`.
    pub methods: BTreeSet<String>,
    /// The method of the `state` target, followed by its fallbacks.
    pub state: Vec<String>,
    /// The method of the `plan` target, followed by its fallbacks.
    pub plan: Vec<String>,
    /// Whether `remote_state_data_sources` has a `default` block.
    pub has_remote_default: bool,
    /// Whether the `default` block of `remote_state_data_sources` might use different key
    /// providers from the `state` target. Also true if one of that block's key providers
    /// does not run `keyhost external`.
    #[doc(hidden)]
    pub has_other_remote_default: bool,
    /// The key provider of the method that encrypts the state.
    #[doc(hidden)]
    pub state_provider: Option<OwnProvider>,
    /// Every target, with its method and its fallbacks.
    #[doc(hidden)]
    pub targets: Vec<(TargetName, Vec<OwnMethod>)>,
}

/// Where a method of a module gets its keys.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OwnMethod {
    /// It has none.
    Unencrypted,
    /// From `keyhost external` with this key provider address.
    Keyhost(String),
    /// From anywhere else.
    Other,
    /// The module does not declare the method, so `TF_ENCRYPTION` has to.
    Undeclared,
}

/// A key provider that a module declares.
#[doc(hidden)]
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OwnProvider {
    /// The name under which `tofu` stores this provider's metadata.
    pub metadata_key: String,
    /// If this provider runs `keyhost external`, the key provider address in that command.
    pub keyhost_address: Option<String>,
}

impl Outline {
    /// Reads a module and the `TF_ENCRYPTION` of `inputs`. Invalid files are skipped, because
    /// `tofu` reports them.
    pub fn read(directory: &Path, inputs: &Inputs) -> Self {
        let files = ModuleFiles::find(&directory.join(".")).unwrap_or_default();
        let bodies = bodies_that_mention(&files, "encryption");
        let inherited = tf_encryption::source(inputs.encryption.as_ref());
        let inherited = inherited.and_then(|source| tf_encryption::parse(&source).ok());
        let mut merged = Body::default();
        for mut body in bodies.chain(inherited) {
            normalise(&mut body);
            override_with(&mut merged, body);
        }
        let mut outline = Self {
            is_module: !files.primary.is_empty(),
            ..Self::default()
        };
        let Some(encryption) = merged.blocks("encryption").next().map(|it| &it.body) else {
            return outline;
        };
        let declared = encryption.blocks("method");
        outline.methods = declared
            .map(|it| format!("method.{}", it.labels.join(".")))
            .collect();
        let remote = encryption.blocks("remote_state_data_sources");
        for block in encryption
            .blocks
            .iter()
            .chain(remote.flat_map(|it| &it.body.blocks))
        {
            let (name, methods) = match (block.name.as_str(), methods(block)) {
                ("state", methods) => {
                    outline.state.clone_from(&methods);
                    (TargetName::State, methods)
                }
                ("plan", methods) => {
                    outline.plan.clone_from(&methods);
                    (TargetName::Plan, methods)
                }
                ("default" | "remote_state_data_source", methods) => {
                    (TargetName::Remote(block.labels.concat()), methods)
                }
                _ => continue,
            };
            let classify = |method: &String| match provider(encryption, method) {
                _ if !outline.methods.contains(method) => OwnMethod::Undeclared,
                _ if method.starts_with("method.unencrypted.") => OwnMethod::Unencrypted,
                found => found
                    .and_then(|it| it.keyhost_address)
                    .map_or(OwnMethod::Other, OwnMethod::Keyhost),
            };
            let methods = methods.iter().map(classify).collect();
            outline.targets.push((name, methods));
        }
        outline.state_provider = outline
            .state
            .first()
            .and_then(|it| provider(encryption, it));
        let find = |name: TargetName| outline.targets.iter().find(|(other, _)| *other == name);
        let default = find(TargetName::Remote(String::new())).map(|(_, methods)| methods);
        let state = find(TargetName::State).map(|(_, methods)| methods);
        outline.has_remote_default = default.is_some();
        outline.has_other_remote_default = default.is_some_and(|methods| {
            Some(methods) != state || !methods.iter().all(|it| matches!(it, OwnMethod::Keyhost(_)))
        });
        outline
    }
}

/// Whether the module declares this variable, and has neither a default for it nor an automatically
/// loaded variables file that mentions it. Invalid files are skipped.
#[doc(hidden)]
pub fn lacks_value(directory: &Path, name: &str) -> bool {
    let files = ModuleFiles::find(&directory.join(".")).unwrap_or_default();
    let blocks: Vec<_> = bodies_that_mention(&files, name)
        .flat_map(|body| body.blocks)
        .filter(|block| block.name == "variable" && block.labels == [name])
        .collect();
    let has_default = blocks
        .iter()
        .any(|block| block.body.attribute("default").is_some());
    let mut values = files.variables.iter().filter_map(|path| read(path).ok());
    !blocks.is_empty() && !has_default && !values.any(|file| file.text().contains(name))
}

/// Parses only the files that contain `word`, because a module can be large.
fn bodies_that_mention(files: &ModuleFiles, word: &str) -> impl Iterator<Item = Body> {
    let paths = files.primary.iter().chain(&files.overrides);
    paths.filter_map(move |path| {
        let source = read(path).ok().filter(|it| it.text().contains(word))?;
        Syntax::of(path).parse(&source, &MODULE_FILE).ok()
    })
}

fn provider(encryption: &Body, method: &str) -> Option<OwnProvider> {
    let find = |address: &str| {
        let mut blocks = encryption.blocks.iter();
        blocks.find(|block| format!("{}.{}", block.name, block.labels.join(".")) == address)
    };
    let address = reference::path(&find(method)?.body.attribute("keys")?.value)?.join(".");
    let block = find(&address)?;
    let alias = block.body.attribute(METADATA_ALIAS_ATTRIBUTE);
    let alias = alias.and_then(|alias| alias.value.expression.as_str());
    let argument =
        tf_encryption::command_words(block).find(|word| word.starts_with("key_provider."));
    Some(OwnProvider {
        metadata_key: alias
            .filter(|alias| !alias.is_empty())
            .map_or(address, str::to_owned),
        keyhost_address: argument
            .filter(|_| tf_encryption::calls_keyhost(block))
            .map(str::to_owned),
    })
}

fn methods(target: &Block) -> Vec<String> {
    iter::successors(Some(target), |block| block.body.blocks("fallback").next())
        .filter_map(|block| {
            Some(reference::path(&block.body.attribute("method")?.value)?.join("."))
        })
        .collect()
}
