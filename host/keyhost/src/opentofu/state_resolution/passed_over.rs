//! Finds a file that is meant to select a module's key, but that a command does not use.
//!
//! Suppose that `prod` has its own key, which fewer people have than the root's. Its state would
//! get the root's key in two cases:
//!
//! - A leftover `KEYHOST_CONFIG` names the root's file, so `prod/keyhost.hcl` is *passed over*.
//! - `prod/keyhost.team`, a team's key file, is there, but the `keyhost.hcl` beside it is missing.
//!
//! Both can be intended, so the result is a warning, which the setting `strict` can make a refusal.
//! This module also has the advice that helps users to avoid such a mix-up of keys.

use std::path::{Path, PathBuf};

use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::lookup::{self, FILE_NAME};
use keyhost_config::reference::Address;
use keyhost_config::target::TargetName;
use keyhost_secrets::message::{Message, message};

use super::lookup::Lookup;
use super::resolver::original_in_worktree;
use super::stack_copy::refuse_stack_copy;
use super::tree::Tree;
use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::keys::key_provider::class::Class;
use crate::keys::key_provider::selection::{
    before_rekey, command_variable, plain_variables, writer,
};
use crate::keys::team::{self, Team};
use crate::paths::{canonical, module_name, repository, shown};

/// What lies between a module and the configuration that encrypts its state.
pub(crate) struct PassedOver {
    /// The warning about a passed-over configuration, or else about the nearest unused key file.
    pub(crate) warning: Option<Message>,
    /// Whether the configuration in use, or one that it passes over, sets `strict`.
    pub(crate) is_strict: bool,
    /// The file that the warning is about, if it is a configuration.
    config: Option<PathBuf>,
}

impl PassedOver {
    /// Searches the absolute directory `module` and its parents, as far as the lookup would. Like
    /// the lookup, it starts outside any `.terragrunt-cache` or `.terraform` directory.
    pub(crate) fn find(providers: &KeyProviders<'_>, module: &Path) -> Self {
        let config = providers.config;
        let own_directory = canonical(config.directory());
        let module = lookup::outside_caches(module);
        let top = if module.starts_with(&own_directory) {
            // Files above the configuration in use are not nearer than it.
            &*own_directory
        } else {
            // Outside Git, the lookup would search no parent.
            repository(&module).unwrap_or(&module)
        };

        let mut found = Self {
            warning: None,
            config: None,
            is_strict: config.is_strict(),
        };
        for directory in module.ancestors().take_while(|path| path.starts_with(top)) {
            let other = directory.join(FILE_NAME);
            // A file that a Terragrunt stack copied from a unit's source may not choose the key.
            // `refuse_stack_copy` fails for no other reason.
            let has_config = other.is_file() && refuse_stack_copy(other.clone()).is_ok();
            if has_config && is_in_use(config, &other) {
                break;
            }
            // A passed-over file's `strict` applies even if the next step finds nothing to warn of.
            found.is_strict |= has_config && lookup::sets_strict(&other);

            // Another configuration that uses this directory's key file selects the same key, so
            // this comes before the warnings.
            let key_file = directory.join(team::FILE_NAME);
            if key_file.is_file() && used_key_file(providers) == Some(canonical(&key_file)) {
                break;
            }

            if has_config && encrypts(&other) {
                found.warning = Some(about_config(&module, &other));
                found.config = Some(other);
                break;
            }

            // A key file beside the configuration in use does not suggest a missing `keyhost.hcl`.
            // The search goes on, and only a passed-over configuration above replaces this warning.
            if key_file.is_file() && directory != own_directory && found.warning.is_none() {
                found.warning = Some(about_key_file(&module, &key_file));
            }
        }
        found
    }

    /// An opaque block that encrypts the state, unless the passed-over file has the same block.
    ///
    /// The caller drops the warning if the key in use decrypts the existing state. That proves
    /// nothing for an *opaque* provider, which is an `external` program or a component with network
    /// access. Its service may decrypt production's state while the block names the development
    /// key.
    pub(crate) fn other_opaque_block(
        &self,
        providers: &KeyProviders<'_>,
        module: &Path,
    ) -> Option<Address> {
        let is_shared = |block: &Address| {
            self.config
                .as_ref()
                .is_some_and(|path| has_same_block(providers, block, path, module).unwrap_or(false))
        };

        providers
            .blocks
            .opaque_behind(writer(providers, &TargetName::State).as_slice())
            .into_iter()
            .find(|block| !is_shared(block))
    }

    /// How to use the nearer file.
    pub(crate) fn advice(self) -> Option<String> {
        self.warning?.advice().first().cloned()
    }
}

/// Whether the configuration at `path` encrypts `module` with a block that differs from `block`
/// only in its secret attributes, as a CI job's copy of a configuration does.
fn has_same_block(
    providers: &KeyProviders<'_>,
    block: &Address,
    path: &Path,
    module: &Path,
) -> Result<bool> {
    let own = providers.config;
    // `other` is evaluated with the workspace and the supplied, non-secret values of `own`.
    let other = own.load_for_comparison(path)?;

    let is_writer = other.target(&TargetName::State)?.methods[0]
        .method
        .key_provider()
        .is_some_and(|address| other.providers_behind(address).contains(block));
    let has_same_code = if providers.blocks.class(block) == Some(Class::Program) {
        // A program runs in its configuration's directory, and may take the key's name from there.
        canonical(own.directory()) == canonical(other.directory())
    } else {
        own.component(block)?.sha256 == other.component(block)?.sha256
    };
    // If only `other` depends on the workspace, a match in this one says nothing about the rest,
    // for which `own` has the same block.
    let has_same_workspace = own.depends_on_workspace() || !other.depends_on_workspace();
    if !(is_writer && has_same_code && has_same_workspace) {
        return Ok(false);
    }

    let descriptor = providers.blocks.descriptor(block)?;
    let attributes = other.decode_plain(block, &descriptor)?;

    // `other` has *borrowed* variable values from `own`. If the module's `var_files` would replace
    // one in real use, equal attributes prove nothing, unless `own` too has it from `var_files`.
    let mut borrowed = other.variables_of(block, |name| attributes.contains_key(name));
    borrowed.retain(|name| !own.is_set_by_location(name));
    let locations = Lookup::searching_from(path).declared(module)?.locations;
    for file in locations.iter().flat_map(|location| &location.var_files) {
        let names = other.context().variables_in(&module.join(file))?;
        if names.iter().any(|name| borrowed.contains(&name.as_str())) {
            return Ok(false);
        }
    }

    Ok(own.decode_plain(block, &descriptor)? == attributes)
}

fn about_config(module: &Path, config: &Path) -> Message {
    message!(
        "the state in {} does not use {}",
        module_name(module),
        shown(config),
        cause = "this command names another configuration, which applies to every module",
        help = "unset KEYHOST_CONFIG, and remove any --config option"
    )
}

fn about_key_file(module: &Path, key_file: &Path) -> Message {
    message!(
        "the state in {} does not use {}",
        module_name(module),
        shown(key_file),
        cause = "no keyhost.hcl beside that file has a `state` block",
        help = "restore or commit that keyhost.hcl; if the key file is not meant for this module, move or rename it"
    )
}

/// Whether `config` was read from `path`, or from the original of Terragrunt's copy at `path`.
fn is_in_use(config: &Config, path: &Path) -> bool {
    let Some(own) = config.file().map(canonical) else {
        return false;
    };
    // Two links to one file select different keys, because paths start in the link's directory.
    let is_own = |path: &Path| {
        canonical(path) == own && path.parent() == Some(&canonical(config.directory()))
    };

    is_own(path)
        || repository(&own)
            .and_then(|top| original_in_worktree(path, top))
            .is_some_and(|original| is_own(&original))
}

/// Whether a configuration has a `state` or `plan` block. A file that cannot be parsed counts, as
/// it does for the lookup.
fn encrypts(config: &Path) -> bool {
    lookup::encryption_blocks(config, &Inputs::default())
        .ok()
        .is_none_or(|blocks| blocks.iter().any(|name| name == "state" || name == "plan"))
}

fn used_key_file(providers: &KeyProviders<'_>) -> Option<PathBuf> {
    let address = providers.blocks.team_of(&TargetName::State)?;
    Some(canonical(&Team::load(providers, &address).ok()?.block.path))
}

impl KeyProviders<'_> {
    /// The advice that replaces a suggested `rekey` of `module`, if that could select the wrong
    /// key. It could if it passes over a nearer file, or if a variable that no `var_files` set
    /// selects the key: `rekey` would give that variable's one value to every state.
    #[doc(hidden)]
    pub fn advice_before_rekey(&self, module: &Path) -> Option<String> {
        PassedOver::find(self, &canonical(module))
            .advice()
            .or_else(|| command_variable(self).map(|name| before_rekey(self, name)))
    }

    /// Recommends `strict` if the states of the repository can have different keys.
    #[doc(hidden)]
    pub fn strict_advice(&self) -> Option<Message> {
        let config = self.config;
        let address = writer(self, &TargetName::State)?;
        if config.is_strict() {
            return None;
        }

        let directory = canonical(config.directory());
        let has_several_configs = || {
            let tree = Tree::read(repository(&directory).unwrap_or(&directory));
            tree.configs.iter().filter(|path| encrypts(path)).count() > 1
        };
        let has_several_keys = config.depends_on_workspace()
            || !plain_variables(self, &[address]).is_empty()
            || has_several_configs();

        has_several_keys.then(|| {
            message!(
                "the states can have different keys, and some ways to mix them up cause only a warning",
                help = "if they have different readers, add `strict = true` to each keyhost.hcl once everyone has keyhost 0.6.0"
            )
        })
    }
}
