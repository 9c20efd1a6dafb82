//! Reads a Terragrunt file's dependencies and encryption without evaluating it.

use std::iter;
use std::path::{Path, PathBuf};

use hcl_edit::expr::{Expression, FuncCall};
use hcl_edit::visit::{self, Visit};

use crate::load::read::read;
use crate::parse::document::{Block, Body};
use crate::parse::layout::Layout;
use crate::parse::native;
use crate::source::Source;

const UNIT_FILE: &str = "terragrunt.hcl";

const READ_CONFIG: &str = "read_terragrunt_config";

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
/// Returns `None` if `terragrunt find` may not see what a run of the unit depends on. It does not
/// look at files that are read outside `locals`, and it lacks the environment that a wrapper sets
/// for each unit.
pub fn count_dependencies(path: &Path) -> Option<usize> {
    count_in(&read(path).ok()?)
}

/// The method that Terragrunt generates for the unit in the absolute `directory`, if `remote_state`
/// has `encryption` there, or in a parent directory's file that the unit includes by name.
pub fn encryption_method(directory: &Path) -> Option<&'static str> {
    let parse = |path: &Path| native::parse(&read(path).ok()?, Layout::unknown()).ok();
    let unit = parse(&directory.join(UNIT_FILE))?;
    let included: Vec<Body> = unit
        .blocks("include")
        .filter_map(|block| block.body.attribute("path"))
        .filter_map(|path| included_file(directory, &path.value.expression))
        .filter_map(|path| parse(&path))
        .collect();

    let remote_state = iter::once(&unit)
        .chain(&included)
        .find_map(|body| body.blocks("remote_state").next())?;
    remote_state
        .body
        .attribute("encryption")
        .map(|_| "method.aes_gcm.default")
}

/// Resolves a path that is a literal or a call of `find_in_parent_folders`.
fn included_file(directory: &Path, path: &Expression) -> Option<PathBuf> {
    match path {
        Expression::FuncCall(call) if call.name.name.as_str() == "find_in_parent_folders" => {
            let name = call
                .args
                .get(0)
                .map_or(Some(UNIT_FILE), Expression::as_str)?;
            directory
                .ancestors()
                .skip(1)
                .map(|parent| parent.join(name))
                .find(|path| path.is_file())
        }
        literal => Some(directory.join(literal.as_str()?)),
    }
}

fn count_in(source: &Source) -> Option<usize> {
    let Ok(body) = native::parse(source, Layout::unknown()) else {
        let may_have_any = ["dependency", "dependencies", READ_CONFIG]
            .iter()
            .any(|word| source.text().contains(word));
        return if may_have_any { None } else { Some(0) };
    };

    let mut search = Search::default();
    for attribute in &body.attributes {
        search.visit_expr(&attribute.value.expression);
    }
    for Block { name, body, .. } in &body.blocks {
        search.is_in_locals = name == "locals";
        for expression in body.expressions() {
            search.visit_expr(expression);
        }

        for attribute in &body.attributes {
            if let ("dependency", "config_path" | "enabled") | ("include", "path") =
                (name.as_str(), attribute.name.as_str())
            {
                search.is_hidden |= Varies::of(&attribute.value.expression);
            }
        }
    }
    if search.is_hidden {
        return None;
    }

    let paths = body
        .blocks("dependencies")
        .filter_map(|block| block.body.attribute("paths"))
        .map(|paths| Some(paths.value.expression.as_array()?.len()))
        .sum::<Option<usize>>()?;
    Some(paths + body.blocks("dependency").count())
}

/// Looks for a configuration that is read unnoticed.
#[derive(Default)]
struct Search {
    is_in_locals: bool,
    is_hidden: bool,
}

impl Visit for Search {
    fn visit_func_call(&mut self, node: &FuncCall) {
        if node.name.name.as_str() == READ_CONFIG {
            self.is_hidden |= !self.is_in_locals || node.args.get(0).is_none_or(Varies::of);
        }
        visit::visit_func_call(self, node);
    }
}

/// Whether an expression may depend on the environment.
struct Varies(bool);

impl Varies {
    fn of(expression: &Expression) -> bool {
        let mut varies = Self(false);
        varies.visit_expr(expression);
        varies.0
    }
}

impl Visit for Varies {
    fn visit_expr(&mut self, node: &Expression) {
        self.0 |= match node {
            // A stack writes its `values` as literals.
            Expression::Variable(name) => name.as_str() != "values",
            Expression::FuncCall(call) => !FIXED_FUNCTIONS.contains(&call.name.name.as_str()),
            _ => false,
        };
        visit::visit_expr(self, node);
    }
}

#[cfg(test)]
mod tests {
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
            ("dependencies { paths = [a, b] }\ndependency c {}", 3),
            ("/*\ndependency a {}\n*/", 0),
            ("locals {\na = read_terragrunt_config(\"a\")\n}", 0),
            ("region: eu-west-1", 0),
        ] {
            assert_eq!(count(text), Some(expected), "{text}");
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
            r#"{"dependency": {}}"#,
        ] {
            assert_eq!(count(text), None, "{text}");
        }
    }
}
