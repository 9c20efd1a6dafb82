//! Finds the settings of a unit whose expressions refer to a dependency.
//!
//! Without the outputs of its dependencies, Terragrunt evaluates such a setting with a mock. Its
//! value does not show that, because a function or a condition may have changed the mock. So this
//! module looks at the expressions. Here it finds `remote_state.config.key`, but not `bucket`:
//!
//! ```hcl
//! remote_state {
//!   config = { bucket = "states", key = upper(dependency.vpc.outputs.name) }
//! }
//! ```
//!
//! An output can also arrive through a local value, or through a setting of another file, as in
//! `include.root.inputs.name`. So the name of each such value counts like `dependency`, wherever it
//! occurs. That may find too many settings.

use std::collections::BTreeSet;
use std::path::Path;

use hcl_edit::expr::{Expression, ObjectKey, TraversalOperator};
use hcl_edit::visit::{self, Visit};

use super::{Includes, files_of_unit};
use crate::parse::document::Body;

/// The names of the blocks, labels, attributes and keys that lead to a setting. It stands for
/// everything in that setting too.
pub type SettingPath = Vec<String>;

/// The settings of the unit in the absolute `directory` that may have the output of a dependency.
/// Returns `None` if a file that the unit includes cannot be parsed, or if its path needs
/// evaluating and is not among the `evaluated`.
pub fn dependent_settings(directory: &Path, evaluated: &Includes) -> Option<BTreeSet<SettingPath>> {
    let files = files_of_unit(directory, evaluated);
    let mut names = BTreeSet::from(["dependency".to_owned()]);

    // Each round follows the outputs through one more name.
    loop {
        let mut settings = BTreeSet::new();
        let mut carriers = BTreeSet::new();
        for file in &files {
            let body = match &file.body {
                Some(body) => body,
                None if file.is_merged => return None,
                None => continue,
            };

            for path in in_body(body, &[], &names) {
                match &path[..] {
                    [block, name, ..] if block == "locals" => carriers.insert(name.clone()),
                    [name, ..] if !file.is_own => carriers.insert(name.clone()),
                    _ => false,
                };
                if file.is_merged {
                    settings.insert(path);
                }
            }
        }

        if carriers.is_subset(&names) {
            return Some(settings);
        }
        names.extend(carriers);
    }
}

/// The settings in the body at `path` that mention one of the `names`.
fn in_body(body: &Body, path: &[String], names: &BTreeSet<String>) -> Vec<SettingPath> {
    let mut found = Vec::new();
    for attribute in &body.attributes {
        let path = below(path, &attribute.name);
        found.extend(in_value(&attribute.value.expression, &path, names));
    }
    for block in &body.blocks {
        let path = [below(path, &block.name), block.labels.clone()].concat();
        found.extend(in_body(&block.body, &path, names));
    }
    found
}

fn in_value(value: &Expression, path: &[String], names: &BTreeSet<String>) -> Vec<SettingPath> {
    let mut search = NameSearch {
        names,
        is_found: false,
    };
    search.visit_expr(value);
    if !search.is_found {
        return Vec::new();
    }

    match value {
        Expression::Object(object) if object.iter().all(|(key, _)| name_of(key).is_some()) => {
            object
                .iter()
                .flat_map(|(key, field)| {
                    let path = below(path, name_of(key).unwrap_or_default());
                    in_value(field.expr(), &path, names)
                })
                .collect()
        }
        Expression::FuncCall(call) if call.name.name.as_str() == "merge" => call
            .args
            .iter()
            .flat_map(|part| in_value(part, path, names))
            .collect(),
        _ => vec![path.to_vec()],
    }
}

/// The key of an object's field, unless it is computed.
fn name_of(key: &ObjectKey) -> Option<&str> {
    match key {
        ObjectKey::Ident(name) => Some(name.as_str()),
        ObjectKey::Expression(name) => name.as_str(),
    }
}

fn below(path: &[String], name: &str) -> SettingPath {
    [path, &[name.to_owned()]].concat()
}

/// Looks for one of the `names`, as a variable or as an attribute.
struct NameSearch<'a> {
    names: &'a BTreeSet<String>,
    is_found: bool,
}

impl Visit for NameSearch<'_> {
    fn visit_expr(&mut self, node: &Expression) {
        if let Expression::Variable(name) = node {
            self.is_found |= self.names.contains(name.as_str());
        }
        visit::visit_expr(self, node);
    }

    fn visit_traversal_operator(&mut self, node: &TraversalOperator) {
        let name = match node {
            TraversalOperator::GetAttr(name) => Some(name.as_str()),
            TraversalOperator::Index(index) => index.as_str(),
            _ => None,
        };
        self.is_found |= name.is_some_and(|name| self.names.contains(name));
        visit::visit_traversal_operator(self, node);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{Includes, dependent_settings};

    const INCLUDE: &str = "include \"root\" { path = find_in_parent_folders(\"root.hcl\") }\n";
    const READ: &str = "read_terragrunt_config(\"../root.hcl\")";
    const OUTPUT: &str = "dependency.vpc.outputs.name";

    fn settings(unit: &str, root: &str) -> Option<String> {
        let top = tempfile::tempdir().expect("directory");
        let directory = top.path().join("unit");
        fs::create_dir(&directory).expect("created");
        fs::write(directory.join("terragrunt.hcl"), unit).expect("written");
        fs::write(top.path().join("root.hcl"), root).expect("written");

        let paths = dependent_settings(&directory, &Includes::new())?;
        Some(Vec::from_iter(paths.iter().map(|path| path.join("."))).join(" "))
    }

    #[test]
    fn only_the_settings_that_refer_to_a_dependency_are_found() {
        for (unit, expected) in [
            (
                format!("inputs = {{ a = 1, \"b\" = upper({OUTPUT}) }}"),
                "inputs.b",
            ),
            (
                format!("inputs = merge(local.a, {{ b = {OUTPUT} }})"),
                "inputs.b",
            ),
            (format!("inputs = {{ ({OUTPUT}) = 1 }}"), "inputs"),
            (format!("inputs = {OUTPUT} ? {{ a = 1 }} : {{}}"), "inputs"),
            (
                format!("generate a {{\ncontents = <<END\n${{{OUTPUT}}}\nEND\n}}"),
                "generate.a.contents",
            ),
            ("inputs = { dependency = \"dependency.a\" }".to_owned(), ""),
        ] {
            assert_eq!(settings(&unit, "").as_deref(), Some(expected), "{unit}");
        }
    }

    #[test]
    fn an_output_is_followed_through_other_files() {
        let inputs = format!("inputs = {{ a = {OUTPUT} }}");
        for (unit, root, expected) in [
            (INCLUDE.to_owned(), &*inputs, "inputs.a"),
            (
                format!("{INCLUDE}b = include.root.inputs.a"),
                &inputs,
                "b inputs.a",
            ),
            (format!("b = {READ}.inputs.a"), &inputs, "b"),
            (
                format!("b = {READ}.inputs.a\n{inputs}"),
                "inputs = {}",
                "inputs.a",
            ),
            (
                format!("locals {{ a = {READ}.{OUTPUT} }}\nb = local.a"),
                "",
                "b locals.a",
            ),
        ] {
            assert_eq!(settings(&unit, root).as_deref(), Some(expected), "{unit}");
        }
    }

    #[test]
    fn an_included_file_that_cannot_be_examined_may_have_any_setting() {
        assert_eq!(settings("include { path = get_env(\"A\") }", ""), None);
        assert_eq!(settings(INCLUDE, "invalid {"), None);
    }
}
