//! The *guard*: a module file that makes `tofu` and Terraform fail, instead of writing an
//! unencrypted state, when they run without keyhost.
//!
//! Terraform fails on the guard's `encryption` block. `tofu` fails on its two references to methods
//! that do not exist. Any `TF_ENCRYPTION` with a `state` block overrides the first, so the second
//! is in a data source that no module has, and only keyhost's settings declare its method.
//!
//! A file that someone has emptied or commented out stops nothing, so a guard counts only if it
//! names its methods outside a comment. Releases up to 0.11 wrote a `.tofu` file with only the
//! first reference. Terraform ignores that file, and `tofu` reads it in place of the `.tf` file.

mod coverage;
mod unguarded;

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use keyhost_config::lookup::relative;
use keyhost_config::module::{GUARD_FILES, guard_files};
use keyhost_config::outline::Outline;
use keyhost_config::paths::{canonical, repository};
use keyhost_git as git;
use keyhost_secrets::file;
use memchr::memmem;

use crate::state_resolution::stack_copy::stacks_that_may_generate;
use crate::state_resolution::tree::STACK_DIRECTORY;

pub use coverage::Coverage;
pub use unguarded::{Unguarded, missing_after_command, missing_guard};

/// The file's name. An override file can coexist with the module's own `encryption` block.
pub const FILE_NAME: &str = GUARD_FILES[0];

/// The file's contents. `tofu` and Terraform quote the lines that have a comment in their errors.
pub const CONTENTS: &str = "\
# Stops tofu and Terraform from writing an unencrypted state without keyhost. Commit this file.
# Delete it if the module gets its own `encryption` block.
terraform {
  encryption { # Terraform cannot encrypt states. Use OpenTofu: keyhost exec -- tofu
    state {
      method = method.aes_gcm.run_with_keyhost_exec # Run: keyhost exec -- COMMAND
    }
    remote_state_data_sources {
      remote_state_data_source \"keyhost_guard\" {
        method = method.external.run_with_keyhost_exec # Needs keyhost exec, version 0.12 or later
      }
    }
  }
}
";

/// The guard of earlier releases, without comments and white space.
const EARLIER_CODE: &str =
    "terraform{encryption{state{method=method.aes_gcm.run_with_keyhost_exec}}}";

const STATE_METHOD: &str = "method.aes_gcm.run_with_keyhost_exec";
const DATA_SOURCE_METHOD: &str = "method.external.run_with_keyhost_exec";

/// The most that is read of a guard or a Terragrunt file, in bytes.
const MAXIMUM_SIZE: usize = 16 << 20;

/// Whether the module in `directory` has a guard that stops both `tofu` and Terraform.
pub(crate) fn is_active(directory: &Path) -> bool {
    let has_methods = |path: &PathBuf| {
        has_outside_comments(path, STATE_METHOD) && has_outside_comments(path, DATA_SOURCE_METHOD)
    };
    has_methods(&directory.join(FILE_NAME)) && guard_files(directory).iter().all(has_methods)
}

/// Whether the module in `directory` lacks only [`CONTENTS`] in place of its present guard files,
/// and the user would lose no settings with them.
pub fn can_install(directory: &Path) -> bool {
    let files = guard_files(directory);
    let is_current = is_active(directory) && files.len() == 1;
    !is_current && !files.iter().any(|path| has_other_settings(path))
}

fn has_other_settings(guard: &Path) -> bool {
    let code = |text: &[u8]| {
        let mut code = without_comments(text);
        code.retain(|byte| !byte.is_ascii_whitespace());
        code
    };
    let known = [Vec::new(), EARLIER_CODE.into(), code(CONTENTS.as_bytes())];
    !file::read(guard, MAXIMUM_SIZE).is_ok_and(|text| known.contains(&code(&text)))
}

/// The method with which a module's own `encryption` block encrypts its state, if any. A module
/// with such a method needs no guard.
pub fn own_method(module: &Outline) -> Option<&str> {
    let method = module.state.first()?;
    (!method.starts_with("method.unencrypted.")).then_some(method.as_str())
}

/// The guard files of these modules that Git ignores, apart from those that Terragrunt generates.
///
/// Such a file guards no other clone. That also holds in a directory that Git ignores as a whole,
/// because a tool such as CDK Terrain generates the same module there in every clone.
///
/// With `for_exception`, these are instead the guards that an exception in `.gitignore` would help.
/// A tracked file then counts if Git would ignore a copy of it, and one in an ignored directory
/// does not, because Git looks for no exceptions there.
pub fn ignored(modules: &[PathBuf], for_exception: bool) -> Vec<PathBuf> {
    let mut repositories = BTreeMap::<PathBuf, Vec<PathBuf>>::new();
    for module in modules.iter().map(|module| canonical(module)) {
        let path = module.join(FILE_NAME);
        if path.exists()
            && let Some(top) = repository(&module)
        {
            repositories.entry(top.to_owned()).or_default().push(path);
        }
    }

    let cached = for_exception.then_some("--cached");
    let mut found = Vec::new();
    for (top, paths) in repositories {
        let ignored_paths = LazyCell::new(|| git::ignored_paths(&top));
        for path in git::ignored(&top, cached.as_slice(), &paths) {
            if is_generated(&path) {
                continue;
            }

            let mut parents = path.ancestors().skip(1);
            let is_in_ignored = parents.any(|parent| ignored_paths.contains(parent));
            // A stack can generate its units, with their sources' guards, beside its own file.
            let may_be_stack_unit = || !stacks_that_may_generate(&path).is_empty();
            if !is_in_ignored || !(for_exception || may_be_stack_unit()) {
                found.push(relative(&path));
            }
        }
    }
    found
}

/// Whether Terragrunt writes this guard in every clone.
pub(crate) fn is_generated(guard: &Path) -> bool {
    guard.iter().any(|part| part == STACK_DIRECTORY)
        || file::read(guard, MAXIMUM_SIZE)
            .is_ok_and(|text| text.starts_with(b"# Generated by Terragrunt"))
}

fn has_outside_comments(hcl_file: &Path, word: &str) -> bool {
    file::read(hcl_file, MAXIMUM_SIZE)
        .is_ok_and(|text| memmem::find(&without_comments(&text), word.as_bytes()).is_some())
}

/// Removes HCL's three kinds of comments. A string can have their markers, as `"**/*.tf"` does.
///
/// This does not recognize a heredoc or a string inside `${}`. A glob such as `build/*` there must
/// not hide the rest of the file, so `/*` starts a comment only at the start of a word.
fn without_comments(hcl: &[u8]) -> Vec<u8> {
    let mut code = Vec::new();
    let mut is_in_string = false;
    let mut rest = hcl;
    loop {
        let starts_word = !is_in_string && code.last().is_none_or(u8::is_ascii_whitespace);
        rest = match rest {
            [] => return code,
            [b'#', ..] | [b'/', b'/', ..] if !is_in_string => after(rest, b"\n"),
            [b'/', b'*', comment @ ..] if starts_word => after(comment, b"*/"),
            // An escaped quotation mark does not end the string.
            [b'\\', escaped @ (b'"' | b'\\'), tail @ ..] if is_in_string => {
                code.push(*escaped);
                tail
            }
            [byte, tail @ ..] => {
                match byte {
                    b'"' => is_in_string = !is_in_string,
                    // A heredoc's line can have a single quotation mark.
                    b'\n' => is_in_string = false,
                    _ => {}
                }
                code.push(*byte);
                tail
            }
        };
    }
}

/// What follows the first `marker`, or nothing if there is none.
fn after<'a>(text: &'a [u8], marker: &[u8]) -> &'a [u8] {
    memmem::find(text, marker).map_or(&[], |start| &text[start + marker.len()..])
}
