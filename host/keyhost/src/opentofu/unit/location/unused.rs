//! Finds the files that would lead a declared module to a location that is not declared.

use keyhost_config::lookup::relative_to;
use keyhost_config::states::Declaration;

use super::{Evidence, Location};
use crate::opentofu::unit::backend::absolute;
use crate::opentofu::unit::backend_files::siblings;
use crate::opentofu::unit::gap::{FileKind, Gap, Sign};
use crate::opentofu::unit::suggestion::Block;

impl Evidence<'_> {
    /// Each file is tried on top of the first declaration. One with only credentials or options, or
    /// with the settings of a declaration, leads nowhere new.
    pub(super) fn unused_files(&self, locations: &[Location]) -> Vec<Gap> {
        let Some(first) = self.declared.locations.first() else {
            return Vec::new();
        };
        let leads_elsewhere = |(file, kind): &(&String, FileKind)| {
            let mut other = first.clone();
            match kind {
                FileKind::Variables => other.var_files.push((*file).clone()),
                _ => other.backend_config.push((*file).clone()),
            }
            let mut known = locations.iter().filter(|it| it.is_declared);
            !(self.module.backend(&other)).is_ok_and(|(other, _)| {
                known.any(|it| it.site.backend.is_at(&other, self.environment))
            })
        };
        let gap = |(file, kind): (&String, FileKind)| {
            let block = match (first.backend_config.len() + first.var_files.len(), kind) {
                (1, FileKind::Variables) => Block::VariablesFile(file.clone()),
                (0 | 1, _) if first.var_files.is_empty() && first.backend.is_none() => {
                    Block::BackendFile(file.clone())
                }
                _ => Block::Like(first.place.clone()),
            };
            let (file, suggestion) = (absolute(self.module.source, file), self.suggest(block));
            Gap::new(
                self.module.source,
                Sign::UnusedFile {
                    file,
                    kind,
                    suggestion,
                },
            )
        };
        let variables = self.unused_variables_files(first);
        let files = [
            (self.backend_files, FileKind::Backend),
            (self.shared_files, FileKind::Shared),
            (&variables, FileKind::Variables),
        ];
        let files = (files.iter()).flat_map(|(files, kind)| files.iter().map(|it| (it, *kind)));
        files.filter(leads_elsewhere).map(gap).collect()
    }

    /// For a module without a declaration, the first backend file that contradicts the location
    /// with which the module is initialized.
    pub(super) fn undeclared_file(&self, locations: &[Location]) -> Option<Gap> {
        let leads_elsewhere = |file: &&String| {
            let mut declaration = Declaration::default();
            declaration.backend_config.push((*file).clone());
            !(self.module.backend(&declaration)).is_ok_and(|(other, _)| {
                locations
                    .iter()
                    .any(|it| other.is_part_of(&it.site.backend))
            })
        };
        let sign = Sign::UnusedFile {
            file: absolute(
                self.module.source,
                self.backend_files.iter().find(leads_elsewhere)?,
            ),
            kind: FileKind::Backend,
            suggestion: self.suggestion(),
        };
        Some(Gap::new(self.module.source, sign))
    }

    /// The module's own files beside its declared `var_files` that set a variable of the backend.
    fn unused_variables_files(&self, first: &Declaration) -> Vec<String> {
        let (source, context) = (self.module.source, self.module.context);
        let paths =
            |it: &Declaration| Vec::from_iter(it.var_files.iter().map(|it| absolute(source, it)));
        let used = Vec::from_iter(self.declared.locations.iter().flat_map(paths));
        let (_, variables) = match self.module.backend(first) {
            Ok(evaluated) if !used.is_empty() && !evaluated.1.is_empty() => evaluated,
            _ => return Vec::new(),
        };
        let own = paths(first).into_iter().filter(|it| it.starts_with(source));
        let mut files = Vec::from_iter(own.flat_map(|it| siblings(&it)));
        files.sort();
        files.dedup();
        files.retain(|file| {
            let name = file.to_string_lossy();
            let is_loaded = name.contains("/terraform.tfvars") || name.contains(".auto.tfvars");
            let mut names = context.variables_in(file).into_iter().flatten();
            !(is_loaded || used.contains(file) || self.declared.excludes(file))
                && names.any(|name| variables.contains(&name))
        });
        let names = files.iter().map(|file| relative_to(source, file));
        names.map(|it| it.to_string_lossy().into_owned()).collect()
    }
}
