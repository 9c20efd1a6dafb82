//! The library's three trees use each other in one direction only.

use std::fs;
use std::path::{Path, PathBuf};

/// The trees, each of which may use those before it.
const TREES: [&str; 3] = ["keys", "kms", "opentofu"];
/// What every tree may use from the crate's root. The root's other names are re-exports, which
/// would hide the tree that an item comes from.
const SHARED: [&str; 4] = ["error", "Error", "Result", "built_in"];

/// The source files of a module, apart from its tests.
fn sources(module: &Path) -> Vec<PathBuf> {
    let mut files = vec![module.with_extension("rs")];
    for entry in fs::read_dir(module).into_iter().flatten() {
        let path = entry.expect("readable").path();
        if path.is_file() && !path.ends_with("tests.rs") {
            files.extend(sources(&path.with_extension("")));
        }
    }
    files
}

/// The lines of a file that reach the crate's root for anything but `allowed`.
fn violations(text: &str, depth: usize, allowed: &[&str]) -> Vec<String> {
    let code = text
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or(text);
    let is_allowed = |path: &str| {
        let mut names = path.split(|it: char| !it.is_alphanumeric() && it != '_');
        names.next().is_some_and(|name| allowed.contains(&name))
    };
    let lines = code.lines().map(str::trim);
    lines
        .filter(|line| !line.starts_with("//"))
        .filter(|line| {
            line.contains(&"super::".repeat(depth))
                || !line.split("crate::").skip(1).all(is_allowed)
        })
        .map(str::to_owned)
        .collect()
}

#[test]
fn each_tree_uses_only_those_before_it() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut found = Vec::new();
    for (position, tree) in TREES.iter().enumerate() {
        let allowed = [&TREES[..=position], &SHARED].concat();
        let files = sources(&root.join(tree));
        assert!(files.len() > 10, "{tree} has only {files:?}");
        for file in files {
            let name = file.strip_prefix(&root).expect("below the root");
            let text = fs::read_to_string(&file).expect("readable");
            let lines = violations(&text, name.iter().count(), &allowed);
            found.extend((lines.iter()).map(|line| format!("{}: {line}", name.display())));
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}
