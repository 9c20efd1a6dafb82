//! A module file that makes `tofu` fail, instead of writing an unencrypted state, when it runs
//! without keyhost.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::{outside_caches, relative};
use keyhost_config::outline::Outline;
use keyhost_secrets::file;
use memchr::memmem;

use crate::opentofu::git;
use crate::opentofu::paths::{canonical, repository};
use crate::opentofu::unit::standalone::is_terragrunt_unit;
use crate::opentofu::unit::tree::{Listing, STACK_DIRECTORY, Tree};

#[doc(hidden)]
pub use super::terraform::refuse_terraform;
#[doc(hidden)]
pub use crate::opentofu::inventory::root_modules::find_unused_modules;

/// The file's name. An override file can coexist with the module's own `encryption` block, and
/// Terraform, which has no such block, ignores `.tofu` files.
pub const FILE_NAME: &str = keyhost_config::module::GUARD_FILE;

/// The file's contents.
pub const CONTENTS: &str = "\
# Stops tofu from writing an unencrypted state when it runs without keyhost. Commit this file.
# Delete it if the module gets its own `encryption` block.
terraform {
  encryption {
    state {
      method = method.aes_gcm.run_with_keyhost_exec # Run: keyhost exec -- COMMAND
    }
  }
}
";

/// The method with which a module's own `encryption` block encrypts its state, if any. A module
/// with such a method needs no guard.
pub fn own_method(module: &Outline) -> Option<&str> {
    let method = module.state.first()?;
    (!method.starts_with("method.unencrypted.")).then_some(method.as_str())
}

/// The guard files of these modules that Git ignores, apart from those that Terragrunt generates.
/// With `includes_tracked`, a tracked file counts if Git would ignore a copy of it.
#[doc(hidden)]
pub fn ignored(modules: &[PathBuf], includes_tracked: bool) -> Vec<PathBuf> {
    let mut repositories = BTreeMap::<PathBuf, Vec<PathBuf>>::new();
    for module in modules.iter().map(|module| canonical(module)) {
        let path = module.join(FILE_NAME);
        if path.exists()
            && let Some(top) = repository(&module)
        {
            repositories.entry(top.to_owned()).or_default().push(path);
        }
    }

    let cached = includes_tracked.then_some("--cached");
    repositories
        .iter()
        .flat_map(|(top, paths)| git::ignored(top, cached.as_slice(), paths))
        .filter(|path| !path.parent().is_some_and(has_generated_guard))
        .map(|path| relative(&path))
        .collect()
}

fn has_generated_guard(module: &Path) -> bool {
    module.iter().any(|part| part == STACK_DIRECTORY)
        || outside_caches(module) != module
        || is_terragrunt_unit(module) && has_generator(module)
}

/// The Terragrunt stacks in and below `directory` whose units are not known to be guarded.
#[doc(hidden)]
pub fn unguarded_stacks(directory: &Path) -> Vec<PathBuf> {
    Tree::read(directory)
        .listings
        .into_iter()
        .filter(is_unguarded_stack)
        .map(|stack| stack.path)
        .filter(|path| path.iter().all(|part| part != STACK_DIRECTORY))
        .collect()
}

/// A stack's units are generated, so a guard file has to come from their sources or from a
/// `generate` block in or above the stack.
pub(super) fn is_unguarded_stack(stack: &Listing) -> bool {
    let source = canonical(&stack.path);
    stack.is_stack() && !has_generator(&source) && !has_guarded_units(&source)
}

/// Whether a file in or above a stack or unit, within its repository, generates a guard.
fn has_generator(directory: &Path) -> bool {
    directory
        .ancestors()
        .take_while(|parent| repository(directory).is_none_or(|top| parent.starts_with(top)))
        .flat_map(Listing::read)
        .any(generates_guard)
}

fn has_guarded_units(stack: &Path) -> bool {
    let tree = Tree::read(&stack.join(STACK_DIRECTORY));
    let is_guarded = |unit: &PathBuf| {
        unit.join(FILE_NAME).exists() || Listing::read(unit).is_ok_and(generates_guard)
    };
    !tree.units.is_empty() && tree.units.iter().all(is_guarded)
}

fn generates_guard(listing: Listing) -> bool {
    listing
        .files
        .iter()
        .filter(|name| name.ends_with(".hcl"))
        .flat_map(|name| file::read(&listing.path.join(name), 16 << 20))
        .any(|text| memmem::find(&text, FILE_NAME.as_bytes()).is_some())
}
