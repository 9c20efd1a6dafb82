//! Turns a working directory and a workspace into the configuration that protects its state.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::SystemTime;

use keyhost_config::inputs::Inputs;
use keyhost_config::source::ConfigError;
use keyhost_config::target::TargetName;
use keyhost_config::{Config, Context};
use keyhost_secrets::shown_text;

use super::caller::{Caller, identity};
use super::enclosing::Enclosing;
use super::error::UnitError;
use super::lookup::{Lookup, Origin};
use super::site::{Site, StateVariables};
use crate::error::Result;
use crate::key_provider::cache::lock;

/// A state: where it is, and which configuration encrypts it.
pub(crate) struct Unit {
    pub(crate) site: Site,
    pub(crate) workspace: String,
    pub(crate) loaded: Arc<Loaded>,
}

/// A configuration, evaluated with one set of variables.
pub(crate) struct Loaded {
    pub(crate) path: PathBuf,
    pub(crate) variant: Variant,
    pub(crate) config: Config,
}

/// Identifies a [`Loaded`].
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Variant {
    pub(crate) identity: PathBuf,
    /// `None` if any workspace will do, or for that of the configuration's own directory.
    pub(crate) workspace: Option<String>,
    pub(crate) variables: StateVariables,
}

impl Loaded {
    pub(crate) fn has_targets(&self) -> bool {
        let names = [TargetName::State, TargetName::Plan];
        names.iter().any(|name| self.config.has_target(name))
    }
}

/// Loads each configuration of a command once, with the command's inputs.
pub(crate) struct Resolver {
    pub(crate) lookup: Lookup,
    pub(crate) inputs: Inputs,
    pub(crate) enclosing: Option<Enclosing>,
    pub(crate) root: Arc<Loaded>,
    /// Files that are written later get none of the inputs. A client could otherwise write a
    /// configuration that reveals them.
    pub(crate) cutoff: OnceLock<SystemTime>,
    /// By the configuration's identity.
    files: Mutex<BTreeMap<PathBuf, File>>,
    /// Scratch directories, and the sites that they stand for.
    pub(crate) scratch: Mutex<BTreeMap<PathBuf, Site>>,
}

struct File {
    path: PathBuf,
    context: Context,
    variants: BTreeMap<Variant, Arc<Loaded>>,
}

impl Resolver {
    /// Loads the starting configuration, at `path`.
    pub(crate) fn new(
        lookup: Lookup,
        path: &Path,
        inputs: Inputs,
        context: Context,
    ) -> Result<Self> {
        let enclosing = Enclosing::of(&lookup.environment);
        let context = prepare(context, path, lookup.is_enabled, enclosing.as_ref());
        let variant = Variant {
            identity: identity(path),
            workspace: None,
            variables: StateVariables::default(),
        };
        let root = Arc::new(Loaded {
            path: path.to_owned(),
            variant: variant.clone(),
            config: Config::load_in(&context, path, &inputs)?,
        });
        let file = File {
            path: path.to_owned(),
            context,
            variants: [(variant.clone(), Arc::clone(&root))].into(),
        };
        Ok(Self {
            lookup,
            inputs,
            enclosing,
            root,
            cutoff: OnceLock::new(),
            files: Mutex::new([(variant.identity, file)].into()),
            scratch: Mutex::default(),
        })
    }

    pub(crate) fn site(&self, lookup: &Lookup, caller: &Caller) -> Result<Site> {
        let registered = lock(&self.scratch).get(caller.directory()).cloned();
        registered.map_or_else(|| Site::of(lookup, caller), Ok)
    }

    /// The state that the caller works on. `lookup` differs from the resolver's own for a nested
    /// command.
    pub(crate) fn resolve(&self, lookup: &Lookup, caller: &Caller) -> Result<Unit> {
        let site = self.site(lookup, caller)?;
        let workspace = site.workspace(caller).to_owned();
        let unit = self.resolve_site(lookup, site, &workspace)?;
        check_migration(&unit.loaded.config, &unit.site, caller)?;
        Ok(unit)
    }

    pub(crate) fn resolve_site(
        &self,
        lookup: &Lookup,
        site: Site,
        workspace: &str,
    ) -> Result<Unit> {
        let load = |path: &Path| self.load(path, workspace, &site.variables);
        let start = lookup.start().unwrap_or(&self.root.path);
        let mut nearest = None;
        for path in self.candidates(lookup, &site) {
            let loaded = load(&path?)?;
            // A file may exist only for ephemeral resources or a credentials helper.
            if loaded.has_targets() {
                nearest = Some(loaded);
                break;
            }
            if nearest.is_none() || loaded.variant.identity == identity(start) {
                nearest = Some(loaded);
            }
        }
        let loaded = match (nearest, &site.origin) {
            (Some(loaded), _) => loaded,
            // Terragrunt only reads here, but `tofu` demands an encryption key even so.
            (None, Origin::Dependency) => load(start)?,
            (None, _) if lookup.has_one_config() => load(start)?,
            (None, Origin::UnknownUnit) => return Err(UnitError::UnknownUnit(site.working).into()),
            (None, Origin::Source(source)) => {
                return Err(UnitError::UnknownConfiguration(source.clone()).into());
            }
        };
        Ok(Unit {
            site,
            workspace: workspace.to_owned(),
            loaded,
        })
    }

    fn candidates(&self, lookup: &Lookup, site: &Site) -> Vec<Result<PathBuf>> {
        match site.origin {
            // Its `keyhost.hcl` may have come with the module's source.
            Origin::UnknownUnit => Vec::new(),
            _ => lookup.candidates(site.source()),
        }
    }

    /// The other configurations that may have encrypted a unit's data: those of its parent
    /// directories, and the starting one, also as it was at the start.
    pub(crate) fn predecessors(&self, lookup: &Lookup, unit: &Unit) -> Vec<Arc<Loaded>> {
        let mut paths = Vec::from_iter(self.candidates(lookup, &unit.site).into_iter().flatten());
        paths.push(self.root.path.clone());
        if unit.site.origin == Origin::Dependency && lookup.is_enabled {
            paths.extend(
                lookup
                    .tree()
                    .configs
                    .iter()
                    .map(|path| keyhost_config::lookup::relative(path)),
            );
        }
        let load = |path: &PathBuf| self.load(path, &unit.workspace, &unit.site.variables).ok();
        let mut found: Vec<Arc<Loaded>> = Vec::new();
        for loaded in paths
            .iter()
            .filter_map(load)
            .chain([Arc::clone(&self.root)])
        {
            let is_same = |other| Arc::ptr_eq(other, &loaded);
            if !is_same(&unit.loaded) && !found.iter().any(is_same) {
                found.push(loaded);
            }
        }
        found
    }

    /// Every configuration of the repository that can be loaded, the starting one first.
    pub(crate) fn all(&self) -> Vec<Arc<Loaded>> {
        let mut all = vec![Arc::clone(&self.root)];
        if self.lookup.is_enabled {
            for path in &self.lookup.tree().configs {
                let directory = path.parent().unwrap_or(path);
                // The lookup refuses a file of another user.
                let path = self.lookup.candidates(directory).into_iter().next();
                let load = |path: Result<PathBuf>| {
                    self.load(&path?, "default", &StateVariables::default())
                };
                let loaded = path.and_then(|path| load(path).ok());
                all.extend(loaded.filter(|it| it.variant.identity != self.root.variant.identity));
            }
        }
        all
    }

    /// Every configuration that has been loaded so far.
    pub(crate) fn loaded(&self) -> Vec<Arc<Loaded>> {
        let files = lock(&self.files);
        let first = |file: &File| file.variants.values().next().cloned();
        files.values().filter_map(first).collect()
    }

    /// Loads a configuration, unless a current copy exists.
    pub(crate) fn load(
        &self,
        path: &Path,
        workspace: &str,
        variables: &StateVariables,
    ) -> Result<Arc<Loaded>> {
        let (mut files, identity) = (lock(&self.files), identity(path));
        let file = files.entry(identity.clone()).or_insert_with(|| File {
            path: path.to_owned(),
            context: prepare(
                self.root.config.context().fork(),
                path,
                true,
                self.enclosing.as_ref(),
            ),
            variants: BTreeMap::new(),
        });
        if file.context.has_changed() {
            let message = format!("{} changed after it was loaded", shown_text::path(path));
            return Err(ConfigError::new(message).into());
        }
        let first = file.variants.values().next();
        let is_shared = first.is_some_and(|first| !first.config.depends_on_workspace());
        let mut variant = Variant {
            identity,
            workspace: (!is_shared).then(|| workspace.to_owned()),
            variables: variables.clone(),
        };
        if let Some(current) = file
            .variants
            .get(&variant)
            .filter(|it| !it.config.is_stale())
        {
            return Ok(Arc::clone(current));
        }
        let mut context = variables.add_to(file.context.clone().workspace(workspace));
        if let Some(time) = self.cutoff.get() {
            context = context.written_before(*time);
        }
        let mut inputs = self.inputs.clone();
        if variant.identity != self.root.variant.identity {
            // Other configurations need not declare these, and keep their own keys.
            inputs.environment.append(&mut inputs.values);
            if self.root.config.is_overridden() {
                inputs.encryption = None;
            }
        }
        let config = Config::load_in(&context, &file.path, &inputs)?;
        variant.workspace = variant.workspace.filter(|_| config.depends_on_workspace());
        let loaded = Arc::new(Loaded {
            path: file.path.clone(),
            variant: variant.clone(),
            config,
        });
        file.variants.insert(variant, Arc::clone(&loaded));
        Ok(loaded)
    }
}

/// A configuration that was looked up must not depend on where it was found from.
pub(super) fn prepare(
    context: Context,
    path: &Path,
    is_found: bool,
    enclosing: Option<&Enclosing>,
) -> Context {
    let context = if is_found {
        context.beside(path)
    } else {
        context
    };
    match enclosing {
        Some(enclosing) => enclosing.withhold(context),
        None => context,
    }
}

/// `tofu` requests one key per command, and does not say which workspace it writes with it.
pub(crate) fn check_migration(config: &Config, site: &Site, caller: &Caller) -> Result<()> {
    match config.depends_on_workspace() && site.may_copy_other_workspaces(caller) {
        true => Err(UnitError::WorkspaceMigration.into()),
        false => Ok(()),
    }
}
