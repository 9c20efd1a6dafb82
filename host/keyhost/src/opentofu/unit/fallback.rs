//! Decides whether the starting configuration applies to a directory that has none above it.

use std::env;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::FILE_NAME;
use keyhost_secrets::env_path;

use super::error::UnitError;
use super::loader::Loaded;
use super::lookup::{Lookup, Origin};
use super::site::Site;
use super::tree::Tree;
use crate::error::Result;
use crate::opentofu::paths::{canonical, identity, repository, shown};

/// Succeeds only if the same key would apply wherever the command had started: `start` is the only
/// configuration near the site, and no repository boundary hides the site from it.
pub(super) fn check(lookup: &Lookup, start: &Loaded, site: &Site) -> Result<()> {
    // Terragrunt only reads a dependency's state, but `tofu` still demands an encryption key.
    if !lookup.is_enabled || site.origin == Origin::Dependency {
        return Ok(());
    }
    let source = site.source();
    let top = lookup.top();
    let require_only_one = |tree: &Tree| {
        let omitted = lookup.omitted.configs(&tree.top);
        let mut configs = tree.configs.iter().chain(omitted.iter().flatten());
        let other = configs.find(|path| identity(path) != start.variant.identity);
        match other.filter(|_| repository(&tree.top).is_none()) {
            Some(other) => Err(UnitError::NeighbouringConfiguration {
                directory: source.to_owned(),
                other: other.clone(),
            }),
            None if other.is_none() && tree.is_complete && omitted.is_ok() => Ok(()),
            None => Err(UnitError::UnknownConfiguration(source.to_owned())),
        }
    };
    if site.origin == Origin::UnknownUnit {
        return if !start.has_targets() && require_only_one(&lookup.tree()).is_ok() {
            Ok(())
        } else {
            Err(UnitError::UnknownUnit(source.to_owned()).into())
        };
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
    require_only_one(&lookup.tree())?;
    let area = own.or_else(|| common_project(source, &top));
    let area = area.filter(|area| *area != top);
    Ok(area.map_or(Ok(()), |area| require_only_one(&Tree::read(area)))?)
}

/// Outside Git, nothing marks where a project ends, so it is taken to be the nearest directory that
/// contains both, unless that is one which holds unrelated projects.
fn common_project<'a>(source: &'a Path, top: &Path) -> Option<&'a Path> {
    let common = source.ancestors().find(|parent| top.starts_with(parent))?;
    let mut general = [env::temp_dir(), "/tmp".into(), "/".into()]
        .into_iter()
        .chain(env_path::home());
    (repository(top).is_none() && general.all(|it| canonical(&it) != common)).then_some(common)
}

/// A configuration above `source` that the lookup does not return: one in a parent outside Git, or
/// a `keyhost.json`.
pub(super) fn unsearched_config(source: &Path, repository: Option<&Path>) -> Option<PathBuf> {
    let parents = source.ancestors();
    let parents = parents.take_while(|it| repository.is_none_or(|top| it.starts_with(top)));
    let paths = parents.map(|parent| parent.join(FILE_NAME));
    let mut paths = paths.flat_map(|path| [path.with_extension("json"), path]);
    paths.find(|path| path.is_file())
}
