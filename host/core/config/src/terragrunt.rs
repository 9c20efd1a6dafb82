//! Answers questions about Terragrunt's files without evaluating them: how many dependencies a file
//! declares, whether a unit has a source, whether Terragrunt encrypts its state, and which files
//! make up a stack. A *unit* is a directory with a `terragrunt.hcl` and its own state.
//!
//! Units that depend on each other share download directories, so keyhost must not run them at the
//! same time. It gets the dependencies from `terragrunt find`, which silently omits some. keyhost
//! therefore trusts that list only if it is at least as long as the count from this module. A unit
//! whose count is unknown runs alone.

mod dependent_settings;

use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::path::{Path, PathBuf};

use hcl_edit::expr::{Expression, FuncCall};
use hcl_edit::template::Element;
use hcl_edit::visit::{self, Visit};

use crate::load::paths::{canonical, repository};
use crate::load::read::read;
use crate::parse::document::{Block, Body};
use crate::parse::layout::{Layout, TERRAGRUNT_FILE};
use crate::parse::native;
use crate::parse::syntax::Syntax;
use crate::source::Source;

pub use dependent_settings::{SettingPath, dependent_settings};

const UNIT_FILE: &str = "terragrunt.hcl";
const JSON_UNIT_FILE: &str = "terragrunt.hcl.json";

/// A stack generates this file beside a unit, and Terragrunt merges it without an `include` block.
pub const AUTOINCLUDE_FILE: &str = "terragrunt.autoinclude.hcl";

/// The same for a nested stack.
const STACK_AUTOINCLUDE_FILE: &str = "terragrunt.autoinclude.stack.hcl";

const READ_CONFIG: &str = "read_terragrunt_config";

/// The address of the method that Terragrunt generates from `remote_state.encryption`.
const GENERATED_METHOD: &str = "method.aes_gcm.default";

/// The functions for paths whose result does not depend on the environment.
const FIXED_FUNCTIONS: [&str; 11] = [
    "basename",
    "dirname",
    "find_in_parent_folders",
    "format",
    "get_original_terragrunt_dir",
    "get_parent_terragrunt_dir",
    "get_path_to_repo_root",
    "get_repo_root",
    "get_terragrunt_dir",
    "path_relative_from_include",
    "path_relative_to_include",
];

/// Counts the `dependency` blocks and the paths of `dependencies` blocks, in a file of any format
/// that a unit reads.
///
/// Returns `None` if the count is unknown, or if a run of the unit may have other dependencies than
/// `terragrunt find` reports. That command misses files that are read outside `locals`, and lacks
/// the environment that a wrapper script sets for each unit.
pub fn count_dependencies(path: &Path) -> Option<usize> {
    count_in(&read(path).ok()?)
}

/// Whether the unit in the absolute `directory` has a `dependency` block, in its own file or in one
/// that it includes or reads. It may have one in a file that cannot be found without evaluating.
pub fn may_have_dependencies(directory: &Path) -> bool {
    files_of_unit(directory, &Includes::new())
        .iter()
        .any(|file| {
            let body = file.body.as_ref();
            body.is_none_or(|body| body.blocks("dependency").next().is_some())
        })
}

/// The files that a unit includes, by the labels of its blocks, as `terragrunt find` reports them.
/// A relative path starts in the unit.
pub type Includes = BTreeMap<String, PathBuf>;

/// A file that Terragrunt evaluates for a unit.
struct UnitFile {
    /// `None` if it cannot be parsed, or cannot be found without evaluating.
    body: Option<Body>,
    /// Whether it is the unit's own file, which no other of the files can refer to.
    is_own: bool,
    /// Whether its settings become the unit's. Otherwise `read_terragrunt_config` returns them.
    is_merged: bool,
}

/// The files of the unit in the absolute `directory`, and all that those include or read.
fn files_of_unit(directory: &Path, evaluated: &Includes) -> Vec<UnitFile> {
    struct Pending {
        path: Option<PathBuf>,
        /// The directory in which its paths start.
        start: PathBuf,
        is_merged: bool,
    }

    let own = unit_file(directory);
    let autoinclude = Some(directory.join(AUTOINCLUDE_FILE)).filter(|path| path.exists());
    let mut pending: Vec<_> = iter::once(own.clone())
        .chain(autoinclude)
        .map(|path| Pending {
            path: Some(path),
            start: directory.to_owned(),
            is_merged: true,
        })
        .collect();

    let mut files = Vec::new();
    let mut seen = BTreeSet::new();
    while let Some(Pending {
        path,
        start,
        is_merged,
    }) = pending.pop()
    {
        if !seen.insert((path.as_deref().map(canonical), canonical(&start), is_merged)) {
            continue;
        }

        let is_own = path.as_ref() == Some(&own);
        let body = path.as_deref().and_then(parse_file);
        if let Some(body) = &body {
            for block in body.blocks("include") {
                let label = block.labels.first().map_or("", String::as_str);
                let known = evaluated.get(label).filter(|_| is_own);
                let known = known.map(|path| directory.join(path));
                pending.push(Pending {
                    path: known.or_else(|| include_path(block, &start)),
                    start: start.clone(),
                    is_merged,
                });
            }
            pending.extend(read_configs(body, &start).into_iter().map(|path| {
                Pending {
                    start: path
                        .as_deref()
                        .and_then(Path::parent)
                        .unwrap_or(&start)
                        .to_owned(),
                    path,
                    is_merged: false,
                }
            }));
        }
        files.push(UnitFile {
            body,
            is_own,
            is_merged,
        });
    }
    files
}

/// The files that Terragrunt merges into the stack file at the absolute path `stack`, which can
/// have `unit` and `stack` blocks too. They cannot include others. Returns `None` if they cannot be
/// found without evaluating.
pub fn merged_into_stack(stack: &Path) -> Option<Vec<PathBuf>> {
    let source = read(stack).ok()?;
    let mut files = Vec::new();
    if source.text().contains("include") {
        let body = native::parse(&source, Layout::unknown()).ok()?;
        for block in body.blocks("include") {
            files.push(include_path(block, stack.parent()?)?);
        }
    }

    let autoinclude = stack.with_file_name(STACK_AUTOINCLUDE_FILE);
    files.extend(autoinclude.exists().then_some(autoinclude));
    Some(files)
}

/// The method that Terragrunt generates for the unit in the absolute `directory`, if `remote_state`
/// has `encryption` there, or in a parent directory's file that the unit includes by name.
///
/// This is a best effort, for suggesting `keyhost rekey --migrate-from`. It reads only the first
/// `remote_state` block, and misses an include whose path needs evaluating.
pub fn encryption_method(directory: &Path) -> Option<&'static str> {
    let bodies = with_included(directory)?;
    let remote_state = bodies
        .iter()
        .find_map(|body| body.blocks("remote_state").next())?;
    remote_state
        .body
        .attribute("encryption")
        .filter(|attribute| !attribute.value.expression.is_null())
        .map(|_| GENERATED_METHOD)
}

/// Whether the unit in the absolute `directory` takes its module from elsewhere. Like
/// [`encryption_method`], this misses an include whose path needs evaluating.
pub fn has_source(directory: &Path) -> bool {
    let bodies = with_included(directory).unwrap_or_default();
    let mut blocks = bodies.iter().flat_map(|body| body.blocks("terraform"));
    let source = blocks.find_map(|block| block.body.attribute("source"));
    source.is_some_and(|source| {
        let source = &source.value.expression;
        !source.is_null() && source.as_str().map(Path::new) != Some(Path::new("."))
    })
}

/// Resolves the text of a string such as `"${get_repo_root()}/modules/app"`, in a file of the
/// absolute `directory`. Returns `None` if it depends on more than the directories.
pub fn resolve_path(directory: &Path, template: &str) -> Option<PathBuf> {
    let path = native::expression(&format!("\"{template}\"")).ok()?;
    included_file(directory, &path)
}

/// A unit's file, and then those that it includes by name, and merges.
fn with_included(directory: &Path) -> Option<Vec<Body>> {
    let unit = parse_file(&unit_file(directory))?;
    let included: Vec<Body> = unit
        .blocks("include")
        .filter(|block| {
            let strategy = block.body.attribute("merge_strategy");
            strategy.is_none_or(|it| it.value.expression.as_str() != Some("no_merge"))
        })
        .filter_map(|block| include_path(block, directory))
        .filter_map(|path| parse_file(&path))
        .collect();
    Some(iter::once(unit).chain(included).collect())
}

/// If a unit has both files, Terragrunt ignores the one in JSON.
fn unit_file(directory: &Path) -> PathBuf {
    let native = directory.join(UNIT_FILE);
    if native.exists() {
        native
    } else {
        directory.join(JSON_UNIT_FILE)
    }
}

fn parse_file(path: &Path) -> Option<Body> {
    Syntax::of(path).parse_unchecked(&read(path).ok()?, &TERRAGRUNT_FILE)
}

/// The file of an `include` block, or `None` for a path that needs evaluating.
fn include_path(block: &Block, directory: &Path) -> Option<PathBuf> {
    included_file(directory, &block.body.attribute("path")?.value.expression)
}

/// The file of each call of `read_terragrunt_config`, or `None` for a path that needs evaluating.
fn read_configs(body: &Body, directory: &Path) -> Vec<Option<PathBuf>> {
    let mut search = ReadSearch {
        directory,
        files: Vec::new(),
    };
    for expression in body.expressions() {
        search.visit_expr(expression);
    }
    search.files
}

struct ReadSearch<'a> {
    directory: &'a Path,
    files: Vec<Option<PathBuf>>,
}

impl Visit for ReadSearch<'_> {
    fn visit_func_call(&mut self, node: &FuncCall) {
        if node.name.name.as_str() == READ_CONFIG {
            let path = node.args.get(0);
            self.files
                .push(path.and_then(|path| included_file(self.directory, path)));
        }
        visit::visit_func_call(self, node);
    }
}

/// Resolves a path that is a literal, or that starts with a function that only looks at directories,
/// as in `"${get_repo_root()}/root.hcl"`.
fn included_file(directory: &Path, path: &Expression) -> Option<PathBuf> {
    match path {
        Expression::Parenthesis(path) => included_file(directory, path.inner()),
        Expression::FuncCall(call) => function_path(directory, call),
        Expression::StringTemplate(template) => match Vec::from_iter(template.iter())[..] {
            [Element::Interpolation(whole)] => included_file(directory, &whole.expr),
            [Element::Interpolation(start), Element::Literal(rest)] => {
                let start = included_file(directory, &start.expr)?;
                let rest = rest.strip_prefix('/')?;
                Some(start.join(rest.trim_start_matches('/')))
            }
            _ => None,
        },
        literal => Some(directory.join(literal.as_str()?)),
    }
}

fn function_path(directory: &Path, call: &FuncCall) -> Option<PathBuf> {
    let argument = call.args.get(0);
    match call.name.name.as_str() {
        "dirname" => Some(included_file(directory, argument?)?.parent()?.to_owned()),
        "find_in_parent_folders" => {
            // Without an argument, the function looks for `terragrunt.hcl`.
            let name = argument.map_or(Some(UNIT_FILE), Expression::as_str)?;
            directory
                .ancestors()
                .skip(1)
                .map(|parent| parent.join(name))
                .find(|path| path.is_file())
        }
        "get_repo_root" => repository(directory).map(Path::to_owned),
        "get_terragrunt_dir" => Some(directory.to_owned()),
        _ => None,
    }
}

fn count_in(source: &Source) -> Option<usize> {
    let Ok(body) = native::parse(source, Layout::unknown()) else {
        // A unit also reads JSON and YAML. Such a file can have dependencies only if it names them.
        let may_have_any = ["dependency", "dependencies", READ_CONFIG]
            .iter()
            .any(|word| source.text().contains(word));
        return if may_have_any { None } else { Some(0) };
    };

    if has_unlisted_read(&body) || body.blocks.iter().any(has_varying_target) {
        return None;
    }

    let mut count = body.blocks("dependency").count();
    for block in body.blocks("dependencies") {
        if let Some(paths) = block.body.attribute("paths") {
            // Only a list in brackets has a known length.
            count += paths.value.expression.as_array()?.len();
        }
    }
    Some(count)
}

/// Whether the environment may decide which units or file a block adds.
fn has_varying_target(block: &Block) -> bool {
    let deciding: &[&str] = match block.name.as_str() {
        "dependency" => &["config_path", "enabled"],
        "dependencies" => &["paths"],
        "include" => &["path"],
        _ => return false,
    };
    block.body.attributes.iter().any(|attribute| {
        deciding.contains(&attribute.name.as_str()) && may_vary(&attribute.value.expression)
    })
}

/// Whether the file may read a configuration that `terragrunt find` does not list, and whose
/// dependencies are therefore never counted.
fn has_unlisted_read(body: &Body) -> bool {
    let mut search = UnlistedReadSearch::default();
    for attribute in &body.attributes {
        search.visit_expr(&attribute.value.expression);
    }
    for block in &body.blocks {
        search.is_in_locals = block.name == "locals";
        for expression in block.body.expressions() {
            search.visit_expr(expression);
        }
    }
    search.is_found
}

/// Looks for a `read_terragrunt_config` that is outside `locals`, or whose path may vary.
#[derive(Default)]
struct UnlistedReadSearch {
    is_in_locals: bool,
    is_found: bool,
}

impl Visit for UnlistedReadSearch {
    fn visit_func_call(&mut self, node: &FuncCall) {
        if node.name.name.as_str() == READ_CONFIG {
            self.is_found |= !self.is_in_locals || node.args.get(0).is_none_or(may_vary);
        }
        visit::visit_func_call(self, node);
    }
}

/// Whether an expression may depend on the environment. Names such as `local.a` are not followed,
/// so they count too.
fn may_vary(expression: &Expression) -> bool {
    let mut search = VariationSearch { is_found: false };
    search.visit_expr(expression);
    search.is_found
}

struct VariationSearch {
    is_found: bool,
}

impl Visit for VariationSearch {
    fn visit_expr(&mut self, node: &Expression) {
        self.is_found |= match node {
            // A Terragrunt stack writes each unit's `values` to a file, as literals.
            Expression::Variable(name) => name.as_str() != "values",
            Expression::FuncCall(call) => !FIXED_FUNCTIONS.contains(&call.name.name.as_str()),
            _ => false,
        };
        visit::visit_expr(self, node);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn count(text: &str) -> Option<usize> {
        count_in(&Source::new("test".to_owned(), text.to_owned()))
    }

    #[test]
    fn dependencies_with_fixed_paths_are_counted() {
        for (text, expected) in [
            ("\u{feff}dependency \"a\" {\r\n}\r\n dependency b {}", 2),
            ("dependency a { config_path = values.a }", 1),
            ("dependency a { config_path = \"${get_repo_root()}\" }", 1),
            ("dependencies {}\ninputs = { a = dependency.a.outputs }", 0),
            (
                "dependencies { paths = [\"a\", values.b] }\ndependency c {}",
                3,
            ),
            ("/*\ndependency a {}\n*/", 0),
            ("locals {\na = read_terragrunt_config(\"a\")\n}", 0),
            ("region: eu-west-1", 0),
        ] {
            assert_eq!(count(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_dependency_is_found_in_the_files_that_a_unit_reads() {
        const DEPENDENCY: &str = "dependency a {}";
        const INCLUDE: &str = "include { path = find_in_parent_folders(\"root.hcl\") }";
        const READ: &str = "inputs = read_terragrunt_config(\"../root.hcl\").inputs";
        const READ_ITSELF: &str = "locals { a = read_terragrunt_config(\"root.hcl\") }";

        for (unit, other_name, other, expected) in [
            ("# dependency a {}", "root.hcl", DEPENDENCY, false),
            (INCLUDE, "root.hcl", "dependencies {}", false),
            (READ, "root.hcl", READ_ITSELF, false),
            (DEPENDENCY, "root.hcl", "", true),
            (INCLUDE, "root.hcl", DEPENDENCY, true),
            (READ, "root.hcl", DEPENDENCY, true),
            ("", "unit/terragrunt.autoinclude.hcl", DEPENDENCY, true),
            ("include { path = local.a }", "root.hcl", "", true),
            (INCLUDE, "root.hcl", "invalid {", true),
        ] {
            let top = tempfile::tempdir().expect("directory");
            let directory = top.path().join("unit");
            fs::create_dir(&directory).expect("created");
            fs::write(directory.join(UNIT_FILE), unit).expect("written");
            fs::write(top.path().join(other_name), other).expect("written");

            assert_eq!(
                may_have_dependencies(&directory),
                expected,
                "{unit}, {other}"
            );
        }
    }

    #[test]
    fn an_included_path_may_start_with_a_function_of_the_directories() {
        let top = tempfile::tempdir().expect("directory");
        let directory = top.path().join("live/unit");
        for path in [&directory, &top.path().join(".git")] {
            fs::create_dir_all(path).expect("created");
        }
        fs::write(top.path().join("live/root.hcl"), "").expect("written");

        for path in [
            r#""${get_repo_root()}/live/shared.hcl""#,
            r#""${get_terragrunt_dir()}/../shared.hcl""#,
            r#""${dirname(find_in_parent_folders("root.hcl"))}/shared.hcl""#,
            r#""${find_in_parent_folders("shared.hcl")}""#,
        ] {
            let unit = format!("include {{ path = {path} }}");
            fs::write(directory.join(UNIT_FILE), unit).expect("written");

            for (shared, expected) in [("", false), ("dependency a {}", true)] {
                fs::write(top.path().join("live/shared.hcl"), shared).expect("written");
                assert_eq!(may_have_dependencies(&directory), expected, "{path}");
            }
        }
    }

    #[test]
    fn dependencies_that_may_be_hidden_are_unknown() {
        for text in [
            "locals {\n}\n  inputs = read_terragrunt_config(\"a\")",
            "locals { a = read_terragrunt_config(local.b) }",
            "include { path = get_env(\"A\") }",
            "dependency a { config_path = get_env(\"A\") }",
            "dependency a {\nconfig_path = format(\n\"../%s\",\nlocal.a\n)\n}",
            "dependency a { enabled = feature.a.value }",
            "dependencies { paths = local.paths }",
            r#"dependencies { paths = ["a", get_env("B", "../b")] }"#,
            "dependencies { paths = [local.a] }",
            r#"{"dependency": {}}"#,
        ] {
            assert_eq!(count(text), None, "{text}");
        }
    }
}
