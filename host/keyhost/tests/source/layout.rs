//! Parts and modules are layers: each may use only those before it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

#[test]
fn the_host_and_the_compliance_suite_need_no_other_part_and_no_cloud_sdk() {
    for package in ["keyhost-providers", "keyhost-compliance"] {
        let tree = dependencies(package);
        assert!(tree.contains("keyhost-sandbox "), "{tree}");

        let is_foreign = |line: &&str| {
            let is_in = |directory| line.contains(directory);
            let is_sdk = |prefix| line.starts_with(prefix);
            ["host/team/", "host/supervisor/"].into_iter().any(is_in)
                || ["aws-", "azure_", "google-"].into_iter().any(is_sdk)
        };
        let foreign: Vec<_> = tree.lines().filter(is_foreign).collect();
        assert!(foreign.is_empty(), "{package} needs {foreign:#?}");
    }
}

#[test]
fn the_team_key_does_not_need_the_supervisor() {
    let tree = dependencies("keyhost-team");
    assert!(tree.contains("keyhost-providers "), "{tree}");
    assert!(!tree.contains("host/supervisor/"), "{tree}");
}

#[test]
fn each_module_of_the_tofu_crate_uses_only_those_before_it() {
    let layers = [
        "yaml",
        "state_resolution",
        "defaults",
        "agent",
        "encryption",
        "runner",
        "rules",
        "request",
        "server",
        "inventory",
        "safeguards",
        "checkout",
        "findings",
        "status",
        "rekey",
        "team_commands",
        "state_files",
        "doctor",
        "fuzzing",
    ];
    assert_eq!(
        children(&root("supervisor/tofu")),
        layers.map(String::from).into()
    );
    // Rule 3 may need to read the state. It starts another `tofu` for that, which needs a server.
    check_layers("supervisor/tofu", &layers, &["server/Server"]);
}

#[test]
fn each_module_of_the_config_crate_uses_only_those_before_it() {
    let layers = [
        "source",
        "parse",
        "generate",
        "load",
        "language",
        "blocks",
        "tofu_module",
        "terragrunt",
        "edit",
        "config",
    ];
    assert_eq!(
        children(&root("core/config")),
        layers.map(String::from).into()
    );
    check_layers("core/config", &layers, &[]);
}

#[test]
fn each_module_of_the_compliance_crate_uses_only_those_before_it() {
    let layers = [
        "untrusted",
        "finding",
        "skip",
        "compare",
        "mutate",
        "mock",
        "kms",
        "subject",
        "deadline",
        "alter",
        "case",
        "leak",
        "crashes",
        "rejection",
        "responder",
        "service_entry",
        "service",
        "interruption",
        "hosted",
        "generator",
        "memo",
        "context",
        "twin",
        "recording",
        "second_value",
        "check",
        "suites",
        "runner",
        "report",
        "harness",
        "fuzzing",
    ];
    assert_eq!(
        children(&root("../compliance")),
        layers.map(String::from).into()
    );
    check_layers("../compliance", &layers, &[]);
}

#[test]
fn each_module_of_the_program_uses_only_those_before_it() {
    let layers = [
        "allocator",
        "error",
        "background",
        "color",
        "embedded",
        "contract",
        "componentize",
        "project",
        "operands",
        "cli",
        "advice",
        "stderr",
        "files",
        "global",
        "invocation",
        "key_versions",
        "progress",
        "signals",
        "shim",
        "time_limit",
        "unexamined",
        "modules",
        "commands",
        "fast_path",
        "main",
    ];
    assert_eq!(children(&root("cli")), layers.map(String::from).into());
    // `contract` has paths into the guest SDK's `bindings`, in the code that it generates.
    check_layers("cli", &layers, &["bindings"]);
}

#[test]
fn relative_and_grouped_paths_are_resolved() {
    let text = "use super::{a, b::{C, D},\n e};\n// crate::comment\npub(crate) fn f() { crate::g::h(super::super::I) }";
    let found = paths(text, Path::new("x/y"));
    assert_eq!(
        found,
        ["x/a", "x/b/C", "x/b/D", "x/e", "g/h", "I"].map(PathBuf::from)
    );
}

/// Every crate that a package can depend on, one in each line, with its directory if it has one.
fn dependencies(package: &str) -> String {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--frozen", "--all-features", "--edges=no-dev"])
        .args(["--prefix=none", "--package", package])
        .output()
        .expect("cargo");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// Checks the modules of the crate `host/NAME`. Every layer may use `shared`.
fn check_layers(name: &str, layers: &[&str], shared: &[&str]) {
    let root = root(name);
    let mut found = Vec::new();

    for (position, layer) in layers.iter().enumerate() {
        let allowed = [&layers[..=position], shared].concat();
        let mut modules = vec![PathBuf::from(layer)];
        while let Some(module) = modules.pop() {
            let directory = root.join(&module);
            modules.extend(children(&directory).iter().map(|child| module.join(child)));

            let text = fs::read_to_string(directory.with_extension("rs")).expect("readable");
            for path in paths(&text, &module) {
                if !allowed.iter().any(|layer| path.starts_with(layer)) {
                    found.push(format!("{} uses {}", module.display(), path.display()));
                }
            }
        }
    }

    assert!(found.is_empty(), "{found:#?}");
}

fn root(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../{name}/src"))
}

/// The modules in a directory, apart from tests.
fn children(directory: &Path) -> BTreeSet<String> {
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flat_map(|entry| entry.expect("readable").file_name().into_string())
        .filter_map(|file| file.strip_suffix(".rs").map(String::from))
        .filter(|name| name != "tests" && name != "lib")
        .collect()
}

/// The paths in a module's code that start with `crate` or `super`, relative to the crate's root.
fn paths(text: &str, module: &Path) -> Vec<PathBuf> {
    let code = text
        .lines()
        .take_while(|line| *line != "mod tests {")
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect::<Vec<_>>()
        .join("\n");
    let is_separator = |character: char| !character.is_alphanumeric() && !"_:*".contains(character);

    let mut groups = Vec::<&str>::new();
    let mut found = Vec::new();
    for piece in code.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        let whole = groups.concat() + word;
        if piece.ends_with("::{") {
            groups.push(word);
        } else if !word.is_empty() && (whole.starts_with("crate::") || whole.starts_with("super::"))
        {
            found.push(resolve(&whole, module));
        }

        if piece.ends_with('}') {
            groups.pop();
        }
    }

    found
}

/// A path as it is written in `module`, relative to the crate's root.
fn resolve(written: &str, module: &Path) -> PathBuf {
    let mut path = module.to_owned();
    for part in written.split("::") {
        match part {
            "crate" => path.clear(),
            "super" => assert!(path.pop()),
            name => path.push(name),
        }
    }
    path
}
