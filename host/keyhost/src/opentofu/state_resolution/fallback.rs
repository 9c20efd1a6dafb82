//! Decides whether the starting configuration applies to a directory that has none above it.

use std::env;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::FILE_NAME;
use keyhost_secrets::env_path;

use super::loader::Loaded;
use super::lookup::{Lookup, Origin};
use super::site::Site;
use super::tree::Tree;
use crate::error::{Result, UnitError};
use crate::paths::{canonical, identity, repository, shown};

/// Succeeds only if the same key would apply wherever the command had started: `start` is the only
/// configuration near the site, and no repository boundary hides the site from it.
pub(super) fn check(lookup: &Lookup, start: &Loaded, site: &Site) -> Result<()> {
    // Terragrunt only reads a dependency's state, but `tofu` still demands an encryption key.
    if !lookup.is_enabled || site.origin == Origin::Dependency {
        return Ok(());
    }

    let source = site.source();
    let top = lookup.top();
    if site.origin == Origin::UnknownUnit {
        if start.has_targets() || require_only_one(lookup, start, source, &lookup.tree()).is_err() {
            return Err(UnitError::UnknownUnit(source.to_owned()).into());
        }
        return Ok(());
    }

    let own = repository(source);
    if let Some(nested) = own.filter(|own| *own != top && own.starts_with(&top))
        && start.has_targets()
    {
        return Err(UnitError::OtherRepository {
            directory: source.to_owned(),
            repository: nested.to_owned(),
        }
        .into());
    }

    if let Some(config) = unsearched_config(source, own) {
        if !config.ends_with(FILE_NAME) {
            return Err(UnitError::JsonConfiguration(shown(&config)).into());
        }
        return Err(UnitError::UnsearchedConfiguration {
            directory: source.to_owned(),
            config,
        }
        .into());
    }

    require_only_one(lookup, start, source, &lookup.tree())?;
    if let Some(area) = own.or_else(|| common_project(source, &top))
        && area != top
    {
        require_only_one(lookup, start, source, &Tree::read(area))?;
    }
    Ok(())
}

/// Fails unless `tree` is known to have no other configuration than `start`.
fn require_only_one(lookup: &Lookup, start: &Loaded, source: &Path, tree: &Tree) -> Result<()> {
    let omitted = lookup.omitted.configs(&tree.top);
    let other = tree
        .configs
        .iter()
        .chain(omitted.iter().flatten())
        .find(|path| identity(path) != start.variant.identity);

    match other {
        None if tree.is_cut_off => Err(UnitError::IncompleteSearch(source.to_owned()).into()),
        None if omitted.is_err() => Err(UnitError::UnlistedCheckout(tree.top.clone()).into()),
        None => Ok(()),
        Some(other) if repository(&tree.top).is_none() => {
            Err(UnitError::NeighbouringConfiguration {
                directory: source.to_owned(),
                other: other.clone(),
            }
            .into())
        }
        Some(_) => Err(UnitError::UnknownConfiguration(source.to_owned()).into()),
    }
}

/// Outside Git, nothing marks where a project ends, so it is taken to be the nearest directory that
/// contains both, unless that is one which holds unrelated projects.
fn common_project<'a>(source: &'a Path, top: &Path) -> Option<&'a Path> {
    let common = source.ancestors().find(|parent| top.starts_with(parent))?;
    if repository(top).is_some() {
        return None;
    }

    let is_general = [env::temp_dir(), "/tmp".into(), "/".into()]
        .into_iter()
        .chain(env_path::home())
        .any(|directory| canonical(&directory) == common);
    (!is_general).then_some(common)
}

/// A configuration above `source` that the lookup does not return: one in a parent outside Git, or
/// a `keyhost.json`.
pub(super) fn unsearched_config(source: &Path, repository: Option<&Path>) -> Option<PathBuf> {
    source
        .ancestors()
        .take_while(|parent| repository.is_none_or(|top| parent.starts_with(top)))
        .map(|parent| parent.join(FILE_NAME))
        .flat_map(|path| [path.with_extension("json"), path])
        .find(|path| path.is_file())
}
