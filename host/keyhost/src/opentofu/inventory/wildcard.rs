//! Notices a `*` in a declared `NAME=VALUE` that was meant as a pattern.
//!
//! A setting such as `workspace_dir` applies to only some workspaces, so a state in another one does
//! not show that the name is right.

use crate::opentofu::runner::module::Module;
use crate::opentofu::unit::gap::{Gap, Sign};

/// Stands for any workspace but the default one.
const PLACEHOLDER: &str = "WORKSPACE";

impl Module<'_> {
    /// Those of `workspaces` whose state would show that the location is declared correctly.
    pub(crate) fn telling_workspaces(&self, workspaces: &[String]) -> Vec<String> {
        workspaces
            .iter()
            .filter(|name| !self.location.has_wildcard || self.location(name).contains('*'))
            .cloned()
            .collect()
    }

    /// The gap of a `*` that is in the location of none of the `listed` workspaces.
    pub(crate) fn wildcard_gap(&self, listed: &[String]) -> Option<Gap> {
        if !self.location.has_wildcard || !self.telling_workspaces(listed).is_empty() {
            return None;
        }

        let sign = Sign::EmptyLocation {
            location: self.location(PLACEHOLDER),
            has_wildcard: true,
        };
        Some(Gap::new(self.location.site.source(), sign))
    }
}
