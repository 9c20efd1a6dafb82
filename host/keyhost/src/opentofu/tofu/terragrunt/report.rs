//! Reads what Terragrunt prints.

use serde_json::Value;

use crate::opentofu::tofu::process::Finished;

const MAXIMUM_LINES: usize = 4;

/// Parses the JSON value that ends the output. `run_cmd` and hooks can print lines before it.
pub(crate) fn json(finished: &Finished) -> Option<Value> {
    let text = str::from_utf8(&finished.stdout)
        .ok()
        .filter(|_| finished.succeeded)?;
    let starts = text.rmatch_indices('\n').map(|(position, _)| position + 1);
    starts
        .chain([0])
        .find_map(|start| serde_json::from_str(&text[start..]).ok())
}

/// Terragrunt prints each error in full, often twice, and then lists them. This keeps the first
/// line of each distinct item of that list. Without a list, it keeps the first error.
pub(super) fn shorten(diagnostic: &str) -> String {
    let lines = || diagnostic.lines().map(str::trim);
    let list = lines().skip_while(|line| !line.ends_with(" occurred:"));
    let mut kept = Vec::new();
    for item in list.filter_map(|line| line.strip_prefix("* ")) {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }
    // A hook or `run_cmd` says why it failed before Terragrunt does.
    let before = lines().take_while(|it| !it.starts_with("Error: ") && !it.ends_with(" occurred:"));
    match kept.is_empty() {
        true => kept.extend(lines()),
        false => drop(kept.splice(..0, before.take(MAXIMUM_LINES / 2))),
    }
    kept.truncate(MAXIMUM_LINES);
    kept.join("\n  ")
}
