//! Lists the directories of a repository.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::{fs, io};

use keyhost_config::lookup;
use keyhost_config::module::{GUARD_FILES, is_module_file};
use keyhost_config::paths::{canonical, is_absent, repository};
use keyhost_git as git;
use keyhost_secrets::{file, threads};
use keyhost_team::STATES_EXTENSION;

use super::download::MARKER;
use super::unreadable::Unreadable;

pub(crate) const UNIT_FILES: [&str; 2] = ["terragrunt.hcl", "terragrunt.hcl.json"];
pub(crate) const STACK_FILE: &str = "terragrunt.stack.hcl";
pub(crate) const STACK_DIRECTORY: &str = ".terragrunt-stack";

/// Directories that hold only a tool's own data or downloads. A `Listing` omits them.
const DOWNLOADS: [&str; 3] = [".git", ".terraform", "node_modules"];

/// Outside Git, nothing marks where a project ends, and a [`Tree`] might cover the whole disk. So it
/// stops there after this many directory entries.
const MAXIMUM_ENTRIES: usize = 100_000;

/// How many directories a [`Tree`] lists at once, and so how many it may list beyond its limit.
const BATCH_SIZE: usize = 256;

/// Fewer directories are listed sooner than a thread starts.
const MINIMUM_FOR_THREADS: usize = 16;

/// The file in which `tofu init` records the modules that it has downloaded.
pub(crate) const MODULE_MANIFEST: &str = "modules.json";

/// Which file names a [`Listing`] keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Files {
    All,
    /// All names if the directory has a `*.team` or `*.states` file or a download marker, and none
    /// otherwise. Sorting and keeping every name is slow in a large repository.
    NearKeyFiles,
}

impl Files {
    fn keeps(self, names: &[String]) -> bool {
        let matters =
            |name: &String| is_team_file(name) || name == MARKER || name == MODULE_MANIFEST;
        self == Self::All || names.iter().any(matters)
    }
}

/// The names in one directory, sorted.
#[derive(Clone, Default)]
pub(crate) struct Listing {
    pub(crate) path: PathBuf,
    /// Empty if [`Files::NearKeyFiles`] has left them out.
    pub(crate) files: Vec<String>,
    /// Whether a file in the directory is not regular, such as a symbolic link or a pipe.
    pub(crate) has_special_file: bool,
    pub(crate) directories: Vec<PathBuf>,
    /// Symbolic links to directories.
    pub(crate) links: Vec<PathBuf>,
    pub(crate) is_repository: bool,
}

impl Listing {
    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        Self::read_with(path, Files::All)
    }

    fn read_with(path: &Path, files: Files) -> io::Result<Self> {
        let mut listing = Self {
            path: path.to_owned(),
            ..Self::default()
        };

        for entry in fs::read_dir(path.join("."))? {
            let entry = entry?;
            let name = entry.file_name();
            let kind = entry.file_type()?;
            let path = || path.join(&name);

            listing.is_repository |= name == ".git";
            match name.to_str() {
                Some(name) if DOWNLOADS.contains(&name) => {}
                _ if kind.is_dir() => listing.directories.push(path()),
                _ if kind.is_symlink() && path().is_dir() => listing.links.push(path()),
                _ => {
                    listing.has_special_file |= !kind.is_file();
                    let name = String::from_utf8_lossy_owned(name.into_encoded_bytes());
                    listing.files.push(name);
                }
            }
        }

        if !files.keeps(&listing.files) {
            listing.files = Vec::new();
        }
        listing.files.sort_unstable();
        listing.directories.sort_unstable();
        listing.links.sort_unstable();
        Ok(listing)
    }

    /// Lists several directories in parallel, and keeps their order.
    pub(crate) fn read_each(paths: &[&Path], files: Files) -> Vec<io::Result<Self>> {
        let read = |path: &&Path| Self::read_with(path, files);
        if paths.len() < MINIMUM_FOR_THREADS {
            return paths.iter().map(read).collect();
        }
        threads::map_on_cores(paths, read)
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        let position = self.files.binary_search_by(|file| file.as_str().cmp(name));
        position.is_ok()
    }

    pub(crate) fn is_module(&self) -> bool {
        self.files
            .iter()
            .filter(|name| !GUARD_FILES.contains(&name.as_str()))
            .any(|name| is_module_file(name) && !name.starts_with('.'))
    }

    pub(crate) fn is_unit(&self) -> bool {
        UNIT_FILES.iter().any(|name| self.has(name))
    }

    pub(crate) fn is_stack(&self) -> bool {
        self.has(STACK_FILE)
    }

    /// Whether Terragrunt or `tofu init` put copies of modules here. [`Files::keeps`] must know
    /// every name that this looks for.
    pub(crate) fn is_download(&self) -> bool {
        // `TF_DATA_DIR` can give `.terraform` any name, so downloaded modules are recognized by
        // their manifest.
        let is_manifest = || {
            file::read(&self.path.join(MODULE_MANIFEST), 4 << 20)
                .is_ok_and(|text| text.starts_with(br#"{"Modules":["#))
        };
        self.has(MARKER)
            || self.path.ends_with(".terragrunt-cache")
            || self.has(MODULE_MANIFEST) && is_manifest()
    }
}

/// Whether a search may pass over an absolute path that it cannot read. That holds for a directory
/// that Git ignores, such as a container's volume, unless `tofu` or Terragrunt keeps states there.
pub(crate) fn is_ignored_data(unreadable: &Path) -> bool {
    let may_have_states = unreadable.iter().any(|part| {
        part == "terraform.tfstate.d" || part.as_encoded_bytes().starts_with(b".terragrunt-")
    });
    !may_have_states && unreadable.is_dir() && git::is_ignored(unreadable)
}

/// Whether a module or Terragrunt unit may be in or below `directory`.
pub(super) fn may_have_module(directory: &Path) -> bool {
    let listing = match Listing::read(directory) {
        Ok(listing) => listing,
        Err(error) => return !is_absent(&error),
    };

    listing.is_module()
        || listing.is_unit()
        || listing.is_stack()
        || listing
            .directories
            .iter()
            .any(|child| may_have_module(child))
}

/// The directories that can affect a command, in breadth-first order.
pub(crate) struct Tree {
    pub(crate) top: PathBuf,
    pub(crate) listings: Vec<Listing>,
    /// Every `keyhost.hcl` outside the download directories of Terragrunt and `tofu`.
    pub(crate) configs: Vec<PathBuf>,
    /// Every Terragrunt unit outside the download directories of Terragrunt and `tofu`.
    pub(crate) units: Vec<PathBuf>,
    /// The files that are named like a key file or like its list of states.
    team_files: Vec<PathBuf>,
    /// The hidden directories that were skipped, outside the download directories.
    hidden: Vec<PathBuf>,
    /// Whether the search stopped at [`MAXIMUM_ENTRIES`].
    pub(crate) is_cut_off: bool,
    /// The directories and configurations that could not be read.
    pub(super) unreadable: Vec<Unreadable>,
}

impl Tree {
    /// The regular files that are named like a key file or like its list of states. `rekey` asks
    /// once for each module, so this does not go through the other names.
    pub(crate) fn team_files(&self) -> impl Iterator<Item = &PathBuf> {
        self.team_files.iter().filter(|path| path.is_file())
    }

    /// Lists `top` and the directories below it. Skips links, and hidden directories except
    /// Terragrunt's.
    pub(crate) fn read(top: &Path) -> Self {
        Self::read_all(top, &[top.to_owned()], false)
    }

    /// Every path of a unit that leads through one symbolic link in the tree, with the unit itself.
    pub(crate) fn linked_units(&self) -> impl Iterator<Item = (PathBuf, &PathBuf)> {
        let links = self.listings.iter().flat_map(|listing| &listing.links);
        links.flat_map(|link| {
            let target = canonical(link);
            self.units.iter().filter_map(move |unit| {
                let below = unit.strip_prefix(&target).ok()?;
                Some((link.iter().chain(below).collect(), unit))
            })
        })
    }

    /// Lists the hidden directories that this tree skipped, and all below them.
    pub(crate) fn read_hidden(&self) -> Self {
        Self::read_all(&self.top, &self.hidden, true)
    }

    fn read_all(top: &Path, tops: &[PathBuf], includes_hidden: bool) -> Self {
        let mut tree = Self {
            top: top.to_owned(),
            listings: Vec::new(),
            configs: Vec::new(),
            units: Vec::new(),
            team_files: Vec::new(),
            hidden: Vec::new(),
            is_cut_off: false,
            unreadable: Vec::new(),
        };
        let is_limited = repository(&canonical(top)).is_none();

        let mut queue: VecDeque<_> = tops.iter().map(|top| (top.clone(), false)).collect();
        let mut entries = 0;
        let mut listed = VecDeque::new();
        loop {
            if listed.is_empty() {
                let batch = Vec::from_iter(queue.drain(..queue.len().min(BATCH_SIZE)));
                let paths = Vec::from_iter(batch.iter().map(|(path, _)| path.as_path()));
                let listings = Listing::read_each(&paths, Files::All);
                listed.extend(batch.into_iter().zip(listings));
            }
            let Some(((path, is_copy), listing)) = listed.pop_front() else {
                break;
            };

            if is_limited && entries > MAXIMUM_ENTRIES {
                tree.is_cut_off = true;
                break;
            }
            let listing = match listing {
                Ok(listing) => listing,
                Err(error) => {
                    tree.unreadable.extend(Unreadable::new(&path, &error));
                    continue;
                }
            };
            entries += listing.files.len() + listing.directories.len();

            let is_copy = is_copy || listing.is_download();
            if !is_copy && listing.has(lookup::FILE_NAME) {
                let config = path.join(lookup::FILE_NAME);
                tree.unreadable.extend(Unreadable::at(&config));
                tree.configs.push(config);
            }
            let team_files = listing.files.iter().filter(|name| is_team_file(name));
            tree.team_files
                .extend(team_files.map(|name| path.join(name)));
            if !is_copy && listing.is_unit() {
                tree.units.push(path);
            }

            for child in listing.directories.iter().cloned() {
                let name = child.file_name().unwrap_or_default().as_encoded_bytes();
                if includes_hidden || !name.starts_with(b".") || name.starts_with(b".terragrunt-") {
                    queue.push_back((child, is_copy));
                } else if !is_copy {
                    tree.hidden.push(child);
                }
            }
            tree.listings.push(listing);
        }
        tree
    }
}

/// Whether a file is named like a key file, or like its list of states.
pub(crate) fn is_team_file(name: &str) -> bool {
    name.rsplit_once('.')
        .is_some_and(|(_, extension)| extension == "team" || extension == STATES_EXTENSION)
}
