//! Finds and loads one configuration without an agent, by the same rules as `Resolver`.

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
/// If the configuration belongs to another user, or the directory is a copy of a unit that
/// cannot be found.
pub fn find_config(directory: &Path) -> Result<Option<PathBuf>> {
    let environment = Environment::current();
    let caller = Caller::new(&environment, directory);
    let start = enclosing_config();
    let lookup = Lookup::new(environment, start.as_deref(), true);

    let source = match lookup.origin(&caller) {
        Origin::Source(source) => source,
        Origin::Dependency => return Ok(None),
        Origin::UnknownUnit => {
            return Err(UnitError::UnknownUnit(caller.directory().to_owned()).into());
        }
    };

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

    let start =
        enclosing_config().filter(|config| identity(&nearest).starts_with(directory_of(config)));
    let lookup = Lookup::new(
        Environment::current(),
        start.as_deref().or(Some(&nearest)),
        true,
    );

    match lookup.state_config(&directory_of(&nearest), provider)? {
        Some(found) if identity(&found) != identity(&nearest) => Ok(Some(found)),
        _ => Ok(Some(nearest)),
    }
}

/// For a directory in which [`find_config`] found nothing.
///
/// # Errors
/// If a configuration is above the directory, but the search did not reach it outside Git.
pub fn refuse_unsearched_config(directory: &Path) -> Result<()> {
    let directory = canonical(directory);
    let above = fallback::unsearched_config(&directory, repository(&directory));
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
/// As for [`find_config`], and if the module has another configuration than `exported`.
pub fn find_config_for_tofu(
    exported: Option<&Path>,
    address: &Address,
    inputs: &Inputs,
) -> Result<Option<PathBuf>> {
    if let Some(exported) = exported
        && let Some(config) = named_config()
    {
        let file = |path: &Path| identity(&own_file(path).unwrap_or_else(|_| path.to_owned()));
        let exported = exported.to_owned();
        if file(&exported) != file(&config) {
            return Err(UnitError::ExportedElsewhere { exported, config }.into());
        }
        return Ok(Some(exported));
    }

    let start = match exported {
        Some(path) => path.to_owned(),
        None => match find_config(Path::new(""))? {
            Some(path) => path,
            None => return Ok(None),
        },
    };
    let lookup = Lookup::new(Environment::current(), Some(&start), true);
    let caller = Caller::started_by_tofu(&lookup.environment);

    let mut inputs = inputs.clone();
    // A pipe can be read only once, and values do not affect which configuration applies.
    inputs.files.retain(|path| path.is_file());
    let context = Context::default().workspace(caller.workspace());
    let loader = match Loader::new(&lookup, &start, inputs, context) {
        Ok(loader) if exported.is_some() || !loader.root.has_targets() => loader,
        Err(error) if exported.is_some() => return Err(error),
        // If it does not load, the agent serves it, or the caller reports the error.
        Ok(_) | Err(_) => return Ok(Some(start)),
    };

    let resolver = Resolver::new(lookup, loader);
    let unit = resolver.resolve(&resolver.lookup, &caller)?;
    let root = &resolver.loader.root;
    let config = unit.loaded.path.clone();
    if identity(&config) == root.variant.identity {
        return Ok(Some(start));
    }
    if exported.is_some() {
        return Err(UnitError::ExportedElsewhere {
            exported: start,
            config,
        }
        .into());
    }

    if !declares(&root.config, address) {
        return Ok(Some(config));
    }
    if !declares(&unit.loaded.config, address) {
        return Ok(Some(start));
    }
    Err(UnitError::AmbiguousProvider {
        address: address.to_string(),
        nearest: start,
        config,
    }
    .into())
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
/// from [`find_config`].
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
    load_without_state(context, path, true, inputs)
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
