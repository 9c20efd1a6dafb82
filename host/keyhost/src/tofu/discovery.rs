//! Finds root modules and Terragrunt units.

use std::path::{Path, PathBuf};
use std::{fs, io};

use keyhost_config::module::is_module_file;
use keyhost_secrets::{file, shown_text};
use memchr::memmem;

use super::survey::Survey;
use super::terragrunt;
use crate::agent::protocol::failure;
use crate::error::Result;

/// Only a module that has been run or initialized has one of these.
const STATE_FILES: [&str; 3] = [
    "terraform.tfstate",
    "terraform.tfstate.d",
    ".terraform/terraform.tfstate",
];

/// Returns the result of [`find_root_modules`], and `directory` itself if it has module files.
///
/// # Errors
/// If a directory cannot be read, or nothing is found.
pub fn find_modules(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut found = find_root_modules(directory)?;
    if !found.iter().any(|path| path == directory) && !list(directory)?.files.is_empty() {
        found.insert(0, directory.to_owned());
    }
    match found.is_empty() {
        true => Err(failure(
            "found no OpenTofu root module or Terragrunt unit\nhelp: pass the directory of an initialized module",
        )),
        false => Ok(found),
    }
}

/// Returns every Terragrunt unit and every module with a backend or a local state in or below
/// `directory`. Hidden directories and links are not searched.
///
/// # Errors
/// If a directory cannot be read.
pub fn find_root_modules(directory: &Path) -> Result<Vec<PathBuf>> {
    let (mut found, mut templates) = (Vec::new(), Vec::new());
    search(directory, &mut found, &mut templates)?;
    if !found.iter().any(|path| terragrunt::is_unit(path)) {
        found.append(&mut templates);
    }
    found.sort();
    Ok(found)
}

/// `templates` receives unused modules with an empty backend block, as Terragrunt sources have.
fn search(directory: &Path, found: &mut Vec<PathBuf>, templates: &mut Vec<PathBuf>) -> Result<()> {
    let Listing { files, directories } = list(directory)?;
    let before = found.len();
    directories
        .iter()
        .try_for_each(|child| search(child, found, templates))?;
    let has_state = STATE_FILES.iter().any(|name| directory.join(name).exists());
    if terragrunt::is_unit(directory) {
        // A `terragrunt.hcl` above other units is usually only included by them.
        let has_source = terragrunt::FILE_NAMES
            .iter()
            .any(|name| has_line(&directory.join(name), "source", "="));
        if found.len() == before || has_source || !files.is_empty() {
            found.push(directory.to_owned());
        }
    } else if !has_state
        && files
            .iter()
            .any(|path| has_line(path, "backend \"", "\" {}"))
    {
        templates.push(directory.to_owned());
    } else if !files.is_empty() && (has_state || Survey::of_module(directory).has_backend) {
        found.push(directory.to_owned());
    }
    Ok(())
}

fn has_line(path: &Path, start: &str, part: &str) -> bool {
    let text = file::read(path, 16 << 20).unwrap_or_default();
    let mut lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    lines.any(|line| {
        line.starts_with(start.as_bytes()) && memmem::find(line, part.as_bytes()).is_some()
    })
}

#[derive(Default)]
struct Listing {
    files: Vec<PathBuf>,
    directories: Vec<PathBuf>,
}

fn list(directory: &Path) -> Result<Listing> {
    let read = || -> io::Result<_> {
        let mut listing = Listing::default();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            match &*entry.file_name().to_string_lossy() {
                "node_modules" | super::guard::FILE_NAME => {}
                name if name.starts_with('.') && name != ".terragrunt-stack" => {}
                _ if entry.file_type()?.is_dir() => listing.directories.push(entry.path()),
                name if is_module_file(name) => listing.files.push(entry.path()),
                _ => {}
            }
        }
        Ok(listing)
    };
    read().map_err(|error| {
        failure(format!(
            "cannot read {}\n  {error}\n\
             help: pass the directory of a root module, or a parent of it",
            shown_text::path(directory)
        ))
    })
}
