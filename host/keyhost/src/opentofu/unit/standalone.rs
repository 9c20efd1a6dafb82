//! Finds and loads one configuration without an agent, by the same rules as `Resolver`.

use std::path::{self, Path, PathBuf};

use keyhost_config::inputs::Inputs;
use keyhost_config::{Config, Context, lookup};

use super::caller::Caller;
use super::enclosing::Enclosing;
use super::environment::Environment;
use super::error::UnitError;
use super::loader::prepare;
use super::lookup::{Lookup, Origin, refuse_copy};
use super::resolver::check_migration;
use super::site::Site;
use crate::error::Result;

/// Finds the nearest configuration for the module or Terragrunt unit in `directory`. If
/// `directory` is Terragrunt's copy of a unit, the search starts at the original.
///
/// # Errors
/// If the configuration belongs to another user, or the directory is a copy of a unit that
/// cannot be found.
pub fn find_config(directory: &Path) -> Result<Option<PathBuf>> {
    let environment = Environment::current();
    let (caller, start) = (Caller::new(&environment, directory), enclosing_config());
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

/// The configuration that the enclosing `keyhost exec` started with.
pub fn enclosing_config() -> Option<PathBuf> {
    Enclosing::of(&Environment::current()).map(|enclosing| enclosing.config)
}

/// Whether the enclosing `keyhost exec` has read exactly these variables files, or `files` is
/// empty.
pub fn has_enclosing_files(files: &[PathBuf]) -> bool {
    let absolute = files.iter().filter_map(|path| path::absolute(path).ok());
    files.is_empty()
        || Enclosing::of(&Environment::current()).is_some_and(|it| absolute.eq(it.var_files))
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
    let enclosing = Enclosing::of(&Environment::current());
    let context = Context::default().workspace(workspace);
    let context = prepare(context, path, is_found, enclosing.as_ref());
    Ok(Config::load_in(&context, path, inputs)?)
}

fn load(lookup: Lookup, path: &Path, inputs: &Inputs, caller: &Caller) -> Result<Config> {
    let (site, enclosing) = (
        Site::of(&lookup, caller)?,
        Enclosing::of(&lookup.environment),
    );
    let context = Context::default().workspace(site.workspace(caller));
    let context = prepare(context, path, lookup.is_enabled, enclosing.as_ref());
    let config = Config::load_in(&site.variables.add_to(context), path, inputs)?;
    check_migration(&config, &site, caller)?;
    Ok(config)
}
