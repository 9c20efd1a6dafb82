//! The versions of OpenTofu that a module accepts.

use std::path::Path;

use super::layout::REQUIREMENTS_FILE;
use super::module::ModuleFiles;
use super::read::read;
use super::syntax::Syntax;

/// The `required_version` constraints of a module, each with the kind of its file: `tf` or `tofu`.
/// Invalid files are skipped.
pub fn required_versions(directory: &Path) -> Vec<(&'static str, String)> {
    let files = ModuleFiles::list(directory).unwrap_or_default();
    // An override file replaces all earlier constraints.
    let mut overrides = files.overrides.iter().rev().filter_map(|it| in_file(it));
    overrides
        .find(|found| !found.is_empty())
        .unwrap_or_else(|| {
            let primary = files.primary.iter().filter_map(|it| in_file(it));
            primary.flatten().collect()
        })
}

fn in_file(path: &Path) -> Option<Vec<(&'static str, String)>> {
    let source = read(path)
        .ok()
        .filter(|it| it.text().contains("required_version"))?;
    let body = Syntax::of(path).parse(&source, &REQUIREMENTS_FILE).ok()?;
    let name = path.to_string_lossy();
    let is_tofu = name.ends_with(".tofu") || name.ends_with(".tofu.json");
    let constraints = body.blocks("terraform").filter_map(|block| {
        let constraint = block
            .body
            .attribute("required_version")?
            .value
            .expression
            .as_str()?;
        Some((if is_tofu { "tofu" } else { "tf" }, constraint.to_owned()))
    });
    Some(constraints.collect())
}
