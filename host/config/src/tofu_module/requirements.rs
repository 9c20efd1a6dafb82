//! The versions of OpenTofu that a module accepts.

use std::path::Path;

use crate::load::module::ModuleFiles;
use crate::load::read::read;
use crate::parse::document::{Block, Body};
use crate::parse::layout::REQUIREMENTS_FILE;
use crate::parse::syntax::Syntax;

/// The versions that have the `language` block.
const WITH_LANGUAGE: &str = ">= 1.12";

/// The version constraints of a module, each with the kind of file in which `required_version` has
/// the same effect: `tf` or `tofu`. Invalid files are skipped.
pub fn required_versions(directory: &Path) -> Vec<(&'static str, String)> {
    let files = ModuleFiles::list(directory).unwrap_or_default();
    // An override file replaces every earlier `required_version`.
    let mut overrides = files.overrides.iter().rev().map(|it| required_in(it));
    let mut required = overrides
        .find(|found| !found.is_empty())
        .unwrap_or_else(|| {
            files
                .primary
                .iter()
                .flat_map(|it| required_in(it))
                .collect()
        });
    for body in files.primary.iter().map(|it| parse(it, "language")) {
        for language in body.blocks("language") {
            let blocks = language.body.blocks("compatible_with");
            let own = blocks.filter_map(|block| text(block, "opentofu"));
            required.extend(own.chain([WITH_LANGUAGE.to_owned()]).map(|it| ("tofu", it)));
        }
    }
    required.dedup();
    required
}

fn required_in(path: &Path) -> Vec<(&'static str, String)> {
    let name = path.to_string_lossy();
    let is_tofu = name.ends_with(".tofu") || name.ends_with(".tofu.json");
    let kind = if is_tofu { "tofu" } else { "tf" };
    let constraint = |block| Some((kind, text(block, "required_version")?));
    let body = parse(path, "required_version");
    body.blocks("terraform").filter_map(constraint).collect()
}

/// Parses a file only if it contains `word`, because a module can be large.
fn parse(path: &Path, word: &str) -> Body {
    let source = read(path).ok().filter(|it| it.text().contains(word));
    let body = source.and_then(|it| Syntax::of(path).parse(&it, &REQUIREMENTS_FILE).ok());
    body.unwrap_or_default()
}

fn text(block: &Block, name: &str) -> Option<String> {
    Some(
        block
            .body
            .attribute(name)?
            .value
            .expression
            .as_str()?
            .to_owned(),
    )
}
