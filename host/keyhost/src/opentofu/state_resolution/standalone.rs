//! Finds and loads one configuration without an agent.
//!
//! Under `keyhost exec`, an agent resolves each request for a key. Other commands must find their
//! configuration themselves, as must a keyhost that `tofu` starts from a module's own `encryption`
//! block or from an exported `TF_ENCRYPTION`. A state must get the same key either way, so these
//! functions are built from the agent's parts: `Lookup`, `Site`, `Resolver` and `check_command`.
//!
//! The `find_…` functions return a path, and the `load_…` functions evaluate it.

use std::path::{self, Path, PathBuf};

use keyhost_config::inputs::Inputs;
use keyhost_config::module::own_file;
use keyhost_config::reference::Address;
use keyhost_config::{Config, Context, lookup};
use keyhost_secrets::env_path;

use super::caller::Caller;
use super::command_check::check_command;
use super::enclosing::Enclosing;
use super::environment::Environment;
use super::fallback;
use super::loader::{Loader, prepare};
use super::lookup::{Lookup, Origin};
use super::resolver::Resolver;
use super::site::Site;
use super::stack_copy::refuse_copy;
use super::tree::{Listing, Tree};
use crate::error::{Result, UnitError};
use crate::paths::{canonical, directory_of, identity, repository};

/// Finds the nearest configuration for the module or Terragrunt unit in `directory`. If
/// `directory` is Terragrunt's copy of a unit, the search starts at the original.
///
/// # Errors
/// If the configuration is in a parent directory and belongs to another user, if a Terragrunt stack
/// copied it from a unit's source, if a sparse checkout omits it, if a `keyhost.json` is nearer, or
/// if the directory is a copy of a unit that cannot be found.
pub fn find_config(directory: &Path) -> Result<Option<PathBuf>> {
    let environment = Environment::current();
    let caller = Caller::new(&environment, directory);
    let start = enclosing_config();
    let is_enabled = true;
    let lookup = Lookup::new(environment, start.as_deref(), is_enabled);

    let source = match lookup.origin(&caller) {
        Origin::Source(source) => source,
        // Terragrunt only reads a dependency's outputs here, and the path does not name the unit.
        Origin::Dependency => return Ok(None),
        // The original may have a configuration, so "none" would be a guess.
        Origin::UnknownUnit => {
            return Err(UnitError::UnknownUnit(caller.directory().to_owned()).into());
        }
    };

    // The directory's own file needs no search, and only a parent's owner has to be checked.
    let own = directory.join(lookup::FILE_NAME);
    if source == caller.directory() && own.symlink_metadata().is_ok() {
        return refuse_copy(own).map(Some);
    }
    lookup.candidates(&source).into_iter().next().transpose()
}

/// Like [`find_config`], but finds the configuration that `keyhost exec` uses for the directory's
/// states. A nearer one takes precedence if it declares `provider`, which is an address with or
/// without its name.
///
/// # Errors
/// As for [`find_config`].
pub fn find_state_config(directory: &Path, provider: Option<&str>) -> Result<Option<PathBuf>> {
    let Some(nearest) = find_config(directory)? else {
        return Ok(None);
    };

    // Outside Git, the search ends at the starting configuration. Under a `keyhost exec` that
    // started further up, it must reach as far as the agent's.
    let enclosing =
        enclosing_config().filter(|config| identity(&nearest).starts_with(directory_of(config)));
    let lookup = Lookup::searching_from(enclosing.as_deref().unwrap_or(&nearest));

    match lookup.state_config(&directory_of(&nearest), provider)? {
        Some(found) if identity(&found) != identity(&nearest) => Ok(Some(found)),
        // For the same file, keep the path as `find_config` spelled it.
        _ => Ok(Some(nearest)),
    }
}

/// Explains why [`find_config`] found nothing for a directory, if a configuration is above it.
///
/// # Errors
/// If a configuration is above the directory, but the search did not reach it outside Git.
pub fn refuse_unsearched_config(directory: &Path) -> Result<()> {
    let directory = canonical(directory);
    let above = fallback::unsearched_config(&directory, repository(&directory));
    // The file may be a `keyhost.json` instead, for which the caller has other advice.
    match above.filter(|config| config.ends_with(lookup::FILE_NAME)) {
        Some(config) => Err(UnitError::UnsearchedConfiguration { directory, config }.into()),
        None => Ok(()),
    }
}

/// Whether a directory below `directory` has a configuration of its own.
pub fn has_nested_config(directory: &Path) -> bool {
    !nested_configs(directory).is_empty()
}

/// The configurations in the directories below `directory`, except hidden and downloaded ones.
pub fn nested_configs(directory: &Path) -> Vec<PathBuf> {
    let own = directory.join(lookup::FILE_NAME);
    let mut configs = Tree::read(directory).configs;
    configs.retain(|config| *config != own && refuse_copy(config.clone()).is_ok());
    configs
}

/// Whether `directory` is a Terragrunt unit, or Terragrunt's copy of one.
pub fn is_terragrunt_unit(directory: &Path) -> bool {
    Listing::read(directory).is_ok_and(|listing| listing.is_unit())
}

/// Finds the configuration whose provider at `address` has the key for the `tofu` that started this
/// process. It is the one that `keyhost exec` would use, unless only a nearer one declares the
/// provider. `exported` is the configuration that `TF_ENCRYPTION` was printed for, if any.
///
/// # Errors
/// As for [`find_config`], if the module has another configuration than `exported`, and if both the
/// module's configuration and a nearer one declare the provider.
pub fn find_config_for_tofu(
    exported: Option<&Path>,
    address: &Address,
    inputs: &Inputs,
) -> Result<Option<PathBuf>> {
    if let Some(exported) = exported {
        check_exported(exported, inputs)?;
        return Ok(Some(exported.to_owned()));
    }

    match find_config(Path::new(""))? {
        Some(nearest) => choose_for_provider(nearest, address, inputs).map(Some),
        None => Ok(None),
    }
}

/// An exported `TF_ENCRYPTION` stays in the shell when the user moves to a module with another key.
/// So it works only where `keyhost exec` would use the configuration that it was printed for.
fn check_exported(exported: &Path, inputs: &Inputs) -> Result<()> {
    let config = if let Some(named) = named_config() {
        // A named configuration applies to every module. Either path may be a module's directory.
        let file = |path: &Path| identity(&own_file(path).unwrap_or_else(|_| path.to_owned()));
        if file(exported) == file(&named) {
            return Ok(());
        }
        named
    } else {
        let (resolver, caller) = resolver_for_tofu(exported, inputs)?;
        let unit = resolver.resolve(&resolver.lookup, &caller)?;
        if identity(&unit.loaded.path) == resolver.loader.root.variant.identity {
            return Ok(());
        }
        unit.loaded.path.clone()
    };

    let exported = exported.to_owned();
    Err(UnitError::ExportedElsewhere { exported, config }.into())
}

/// Chooses between the `nearest` configuration and the one that `keyhost exec` would use. They
/// can differ only if the nearest encrypts neither states nor plans.
fn choose_for_provider(nearest: PathBuf, address: &Address, inputs: &Inputs) -> Result<PathBuf> {
    // If the file does not load, an agent may still serve it. Otherwise the caller reports the
    // error.
    let Ok((resolver, caller)) = resolver_for_tofu(&nearest, inputs) else {
        return Ok(nearest);
    };
    let nearest_loaded = &resolver.loader.root;
    if nearest_loaded.has_targets() {
        return Ok(nearest);
    }

    let unit = resolver.resolve(&resolver.lookup, &caller)?;
    let config = unit.loaded.path.clone();
    if identity(&config) == nearest_loaded.variant.identity {
        return Ok(nearest);
    }

    if !declares(&nearest_loaded.config, address) {
        return Ok(config);
    }
    if !declares(&unit.loaded.config, address) {
        return Ok(nearest);
    }
    Err(UnitError::AmbiguousProvider {
        address: address.to_string(),
        nearest,
        config,
    }
    .into())
}

/// A resolver like that of a `keyhost exec` that started with `start`, and the request that the
/// parent `tofu` would make. Fails if `start` does not load.
fn resolver_for_tofu(start: &Path, inputs: &Inputs) -> Result<(Resolver, Caller)> {
    let lookup = Lookup::searching_from(start);
    let caller = Caller::started_by_tofu(&lookup.environment);

    let mut inputs = inputs.clone();
    // A pipe can be read only once, and values do not affect which configuration applies.
    inputs.files.retain(|path| path.is_file());
    let context = Context::default().workspace(caller.workspace());
    let loader = Loader::new(&lookup, start, inputs, context)?;
    Ok((Resolver::new(lookup, loader), caller))
}

fn declares(config: &Config, address: &Address) -> bool {
    config
        .addresses(address.plugin())
        .any(|declared| declared == address)
}

/// Refuses to print settings for `config` if they would silently lose one of the `--var` values in
/// `inputs`. Those are never printed, because they may be secret.
///
/// # Errors
/// If a variable has another value without `--var`.
pub fn check_printed_values(config: &Config, path: &Path, inputs: &Inputs) -> Result<()> {
    let mut remaining = inputs.clone();
    let values = std::mem::take(&mut remaining.values);

    // If it does not load without the values, `tofu` gets that error too.
    let Ok(without) = Config::load_in(config.context(), path, &remaining) else {
        return Ok(());
    };

    for (name, _) in values {
        if without.has_other_value(&name, config) {
            return Err(UnitError::UnprintableValue(name).into());
        }
    }
    Ok(())
}

/// The configuration that the enclosing `keyhost exec` started with.
pub fn enclosing_config() -> Option<PathBuf> {
    Enclosing::of(&Environment::current()).map(|enclosing| enclosing.config)
}

/// Whether the enclosing `keyhost exec` has read exactly these variables files, or `files` is
/// empty.
pub fn has_enclosing_files(files: &[PathBuf]) -> bool {
    let absolute = files.iter().filter_map(|path| path::absolute(path).ok());
    files.is_empty()
        || Enclosing::of(&Environment::current())
            .is_some_and(|enclosing| absolute.eq(enclosing.var_files))
}

/// Loads a configuration for the module in the working directory. `is_found` says that `path` came
/// from [`find_config`], and the user did not name it. The file is then evaluated as if in its own
/// directory, and the `states` blocks of the module's other parents apply too.
///
/// # Errors
/// [`Error::Config`](crate::Error::Config) if the configuration is invalid.
pub fn load_config(
    path: &Path,
    is_found: bool,
    inputs: &Inputs,
    workspace: &str,
) -> Result<Config> {
    let environment = Environment::current();
    let caller = Caller::new(&environment, Path::new("")).in_workspace(workspace);
    load(
        Lookup::new(environment, Some(path), is_found),
        path,
        inputs,
        &caller,
    )
}

/// Like [`load_config`], for the state that the parent process, `tofu`, works on.
///
/// # Errors
/// As for [`load_config`], and [`Error::Unit`](crate::Error::Unit) if the command writes states
/// that need different keys.
pub fn load_config_for_tofu(path: &Path, is_found: bool, inputs: &Inputs) -> Result<Config> {
    let environment = Environment::current();
    let caller = Caller::started_by_tofu(&environment);
    load(
        Lookup::new(environment, Some(path), is_found),
        path,
        inputs,
        &caller,
    )
}

/// Like [`load_config`], for a command that touches no state. The `var_files` that the `states`
/// block declares for the module's current location are not applied.
///
/// # Errors
/// As for [`load_config`].
pub fn load_config_without_state(
    path: &Path,
    is_found: bool,
    inputs: &Inputs,
    workspace: &str,
) -> Result<Config> {
    load_without_state(
        Context::default().workspace(workspace),
        path,
        is_found,
        inputs,
    )
}

/// Like [`load_config_without_state`], for one of the [`nested_configs`]. It need not declare the
/// `--var` variables, which may be meant for another configuration.
///
/// # Errors
/// As for [`load_config`].
#[doc(hidden)]
pub fn load_nested_config(path: &Path, inputs: &Inputs, workspace: &str) -> Result<Config> {
    let names = inputs.values.iter().map(|(name, _)| name.clone());
    let context = Context::default()
        .workspace(workspace)
        .optional_values(names);
    let is_found = true;
    load_without_state(context, path, is_found, inputs)
}

fn load_without_state(
    context: Context,
    path: &Path,
    is_found: bool,
    inputs: &Inputs,
) -> Result<Config> {
    let enclosing = Enclosing::of(&Environment::current());
    let context = prepare(context, path, is_found, enclosing.as_ref());
    Ok(Config::load_in(&context, path, inputs)?)
}

fn load(lookup: Lookup, path: &Path, inputs: &Inputs, caller: &Caller) -> Result<Config> {
    let site = Site::of(&lookup, caller)?;
    let enclosing = Enclosing::of(&lookup.environment);
    let context = Context::default().workspace(site.workspace(caller));
    let context = prepare(context, path, lookup.is_enabled, enclosing.as_ref());
    let config = Config::load_in(&site.variables.add_to(context), path, inputs)?;

    check_command(&lookup, &config, &site, caller)?;
    Ok(config)
}

/// The configuration that `KEYHOST_CONFIG` names.
pub fn named_config() -> Option<PathBuf> {
    env_path::get("KEYHOST_CONFIG")
}
