//! Finds the module whose local state a file is.
//!
//! A command can write any path, as in `keyhost state encrypt -o prod/terraform.tfstate` or
//! `tofu apply -state=../prod/terraform.tfstate`. It would use its own key, which may have other
//! readers than that of `prod`. So a file that is a module's state or backup may be written only
//! with the key that its *owner* has: that module, with that workspace and backend location.
//!
//! A [`Site`] is one backend location of a module or Terragrunt unit. `tofu` runs in its `working`
//! directory, which may be Terragrunt's copy of `source()`, where the user runs commands.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use keyhost_config::context::{fork_context, variables_in};
use keyhost_config::paths::{absolute, canonical, directory_of, module_name, shown, target};
use keyhost_config::states::Declaration;
use keyhost_config::{Config, Context, workspace};
use keyhost_keys::error::{Result, failure};
use keyhost_secrets::message::{Rule, message};
use keyhost_secrets::shown_text::sanitize;

use super::backend::Backend;
use super::caller::Caller;
use super::command_line::CommandLine;
use super::lookup::Lookup;
use super::site::{ModuleInputs, Site, StateVariables};
use super::tree::Listing;

/// The local backends of a repository's modules.
pub(crate) struct StatePaths {
    lookup: Lookup,
    /// See [`local_sites`].
    sites: Vec<Site>,
    /// The positions in `sites`, by each of their [`known_paths`].
    index: BTreeMap<PathBuf, Vec<usize>>,
}

/// A state that must have another key than the one that is about to encrypt it.
pub(super) struct Mismatch<'a> {
    pub(super) subject: Subject,
    site: &'a Site,
    workspace: String,
}

/// What differs between two states that have different keys.
#[derive(Clone, Copy)]
pub(super) enum Subject {
    Module,
    Workspace,
    Location,
}

impl Subject {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Module => "module",
            Self::Workspace => "workspace",
            Self::Location => "backend location",
        }
    }
}

impl StatePaths {
    /// For a command that found the configuration `config`, and writes `files`.
    pub(crate) fn new(config: &Path, files: &[PathBuf]) -> Self {
        Self::read(&Lookup::searching_from(config), files)
    }

    pub(crate) fn read(lookup: &Lookup, files: &[PathBuf]) -> Self {
        let tree = lookup.tree();
        let is_module = |listing: &Listing| listing.is_module() || listing.is_unit();

        // A file may be outside the repository, or in a directory that the tree leaves out.
        let files: Vec<_> = files.iter().map(|file| target(file)).collect();
        let mut modules: BTreeSet<_> = files
            .iter()
            .flat_map(|file| file.ancestors().skip(1))
            .collect();
        modules.retain(|path| Listing::read(path).is_ok_and(|listing| is_module(&listing)));

        for listing in &tree.listings {
            if is_module(listing) {
                modules.insert(listing.path.as_path());
            }
        }

        let sites: Vec<_> = modules
            .iter()
            .flat_map(|module| local_sites(lookup, module))
            .collect();
        let mut index = BTreeMap::<_, Vec<_>>::new();
        for (position, site) in sites.iter().enumerate() {
            for path in known_paths(&site.backend) {
                index.entry(path).or_default().push(position);
            }
        }

        Self {
            sites,
            index,
            lookup: lookup.clone(),
        }
    }

    /// Checks that `config`, which was loaded for `workspace`, may write `file`.
    ///
    /// # Errors
    /// If the file is a state or a state's backup, and that state has another key.
    pub(crate) fn check_write(&self, file: &Path, config: &Config, workspace: &str) -> Result<()> {
        let Some(mismatch) = self.mismatch(file, config, workspace)? else {
            return Ok(());
        };

        let site = mismatch.site;
        let advice = match mismatch.subject {
            Subject::Module => format!("run the command in {}", module_name(site.source())),
            Subject::Workspace => format!("set TF_WORKSPACE={}", sanitize(&mismatch.workspace)),
            Subject::Location => {
                // The user should repeat the command with the owner's `var_files`, from another
                // directory: in the module, those of the location in use would override them.
                let mut advice = "outside the module, pass".to_owned();
                for path in &site.variables.files {
                    advice.push_str(" --var-file ");
                    advice.push_str(&shown(path));
                }
                advice
            }
        };

        let subject = mismatch.subject.name();
        Err(failure(message!(
            "{} belongs to another {subject}, which has its own key",
            shown(file),
            help = "{advice}",
            under = Rule::RightKey
        )))
    }

    /// The module whose state or backup a file is.
    pub(crate) fn module_of(&self, file: &Path) -> Option<&Path> {
        self.owners(file).next().map(|(site, _)| &*site.working)
    }

    /// Whether the `var_files` of the state in `file` give the variable `name` the value that it
    /// has in `config`. That value is then the owner's own, and needs no warning.
    pub(crate) fn declares_value(&self, file: &Path, config: &Config, name: &str) -> bool {
        self.owners(file).any(|(site, _)| {
            let Ok(Some(path)) = self.lookup.state_config(site.source(), None) else {
                return false;
            };

            let context = context_for(&path, &site.variables, config);
            Config::load_in(&context, &path, &self.lookup.environment.inputs())
                .is_ok_and(|own| own.is_set_by_location(name) && !own.has_other_value(name, config))
        })
    }

    /// Whether a module whose backend is still local has this file. A file that a module left
    /// behind when it moved to a remote backend still has an owner, but is no state in use.
    pub(super) fn is_state(&self, file: &Path) -> bool {
        self.owners(file).any(|(site, _)| !has_moved_away(site))
    }

    /// Returns an owner of `file` that has another key than `config` has for the `selected`
    /// workspace. If several modules share the state, the key of any of them will do.
    pub(super) fn mismatch(
        &self,
        file: &Path,
        config: &Config,
        selected: &str,
    ) -> Result<Option<Mismatch<'_>>> {
        let mut mismatch = None;
        for (site, workspace) in self.owners(file) {
            // An owner without a configuration has no key of its own, and may use `config`. That
            // can still give each workspace another key.
            let subject = match self.lookup.state_config(site.source(), None)? {
                Some(path) if directory_of(&path) != canonical(config.directory()) => {
                    Subject::Module
                }
                _ if config.depends_on_workspace() && workspace != selected => Subject::Workspace,
                Some(path) if has_other_values(&self.lookup, &path, &site.variables, config) => {
                    Subject::Location
                }
                _ => return Ok(None),
            };
            mismatch = Some(Mismatch {
                subject,
                site,
                workspace,
            });
        }
        Ok(mismatch)
    }

    /// The sites that have this file as the state of a workspace, or as its backup.
    pub(crate) fn owners(&self, file: &Path) -> impl Iterator<Item = (&Site, String)> + use<'_> {
        let file = target(file);
        // A backup is named `STATE.backup`, or `STATE.TIME.backup` if `tofu state` wrote it.
        let stem = file.with_extension("");
        let without_time = stem.with_extension("");
        // The index lacks a new workspace, whose state is `DIRECTORY/WORKSPACE/terraform.tfstate`.
        let workspace_directory = file.ancestors().nth(2);
        let positions: BTreeSet<_> = [&*file, &stem, &without_time]
            .into_iter()
            .chain(workspace_directory)
            .filter_map(|path| self.index.get(path))
            .flatten()
            .collect();

        positions.into_iter().filter_map(move |position| {
            let site = &self.sites[*position];
            let parent = file.parent()?.file_name().unwrap_or_default();
            let is_backup = file.extension() == Some("backup".as_ref());
            let has_file = |workspace: &String| {
                let state = resolved_state(&site.backend, workspace).unwrap_or_default();
                state == file
                    || (is_backup && (state == stem || state == without_time))
                    || state.canonicalize().is_ok_and(|target| target == file)
            };

            // If a link leads to the file, its directory may not have the workspace's name.
            let workspace = [workspace::DEFAULT]
                .into_iter()
                .chain(parent.to_str())
                .map(str::to_owned)
                .find(has_file)
                .or_else(|| site.backend.local_workspaces().into_iter().find(has_file))?;
            Some((site, workspace))
        })
    }
}

/// The path of a workspace's state, with the links to directories resolved.
fn resolved_state(backend: &Backend, workspace: &str) -> Option<PathBuf> {
    Some(absolute(Path::new("."), backend.state_path(workspace)?))
}

/// The paths of a backend's states, their targets if they are links, and the directory in which it
/// creates workspaces.
fn known_paths(backend: &Backend) -> BTreeSet<PathBuf> {
    backend
        .local_workspaces()
        .iter()
        .filter_map(|workspace| resolved_state(backend, workspace))
        .flat_map(|state| [canonical(&state), state])
        .chain(backend.workspace_directory().map(Path::to_owned))
        .collect()
}

/// A site for each of a module's declared locations, the initialized one, and that of its `backend`
/// block. Errors are ignored, because a broken module must not stop the work on another. A backend
/// that cannot be evaluated gets the default paths, so a custom `path` in it is protected only if
/// `tofu init` has saved it.
///
/// Each site's `backend` is local. A module with a remote backend can still have states and backups
/// from before it moved there, so it gets the default local `backend`, and the remote one as its
/// `next_backend`.
fn local_sites(lookup: &Lookup, working: &Path) -> Vec<Site> {
    let caller = Caller::new(&lookup.environment, working);
    let base = Site {
        origin: lookup.origin(&caller),
        working: working.to_owned(),
        backend: Backend::implicit(working),
        next_backend: None,
        variables: StateVariables::default(),
    };

    let module = ModuleInputs {
        source: base.source(),
        working,
        context: &Context::default(),
        inputs: &lookup.environment.inputs(),
        init: &CommandLine::default(),
    };

    let declared = lookup.declared(base.source()).unwrap_or_default().locations;
    let evaluate = |declaration: &Declaration| match module.backend(declaration) {
        Ok((backend, _)) => backend,
        Err(_) => base.backend.clone(),
    };
    let saved = Backend::saved(working, &caller.data_directory());
    let backends = declared
        .iter()
        .map(evaluate)
        .chain(saved)
        .chain([evaluate(&Declaration::default())]);

    let mut sites = Vec::new();
    for backend in backends {
        let mut site = base.clone();
        if backend.is_local() {
            site.variables =
                StateVariables::of(&module, &declared, Some(&backend)).unwrap_or_default();
            site.backend = backend;
        } else {
            site.next_backend = Some(backend);
        }
        sites.push(site);
    }
    sites
}

/// Whether one of the [`local_sites`] stands for a module with a remote backend.
fn has_moved_away(site: &Site) -> bool {
    site.next_backend.is_some()
}

/// The context in which the configuration at `path` is evaluated for a location. It shares the
/// files that `config` has read, because a pipe can be read only once.
fn context_for(path: &Path, variables: &StateVariables, config: &Config) -> Context {
    variables.add_to(fork_context(config.context()).beside(path))
}

/// Whether a location's `var_files` would change a variable of `config`, which is at `path`.
/// They cannot set one that has a `command` or `file`. If the configuration does not load with
/// those files, nothing shows that the key is the same, so that counts as a change.
fn has_other_values(
    lookup: &Lookup,
    path: &Path,
    variables: &StateVariables,
    config: &Config,
) -> bool {
    let context = context_for(path, variables, config);
    variables
        .files
        .iter()
        .flat_map(|file| variables_in(&context, file))
        .flatten()
        .filter(|name| config.has_variable(name) && config.variable_source(name).is_none())
        .any(|name| {
            let own = Config::load_in(&context, path, &lookup.environment.inputs()).ok();
            own.is_none_or(|own| own.has_other_value(&name, config))
        })
}
