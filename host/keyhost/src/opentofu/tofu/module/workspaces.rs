//! Lists the workspaces of one backend location.

use std::fs;
use std::process::Stdio;

use keyhost_config::workspace;
use memchr::memmem;

use super::{LIST_WORKSPACES, Module};
use crate::error::Result;
use crate::keys::key_provider::cache::lock;
use crate::opentofu::agent::sessions::BackendType;
use crate::opentofu::tofu::messages::{self, LISTING_DENIED, NO_WORKSPACES};
use crate::opentofu::tofu::scratch::Scratch;
use crate::opentofu::unit::gap::{Gap, Sign};

impl Module<'_> {
    /// The names of all workspaces: those that the backend lists, and those that the `states` block
    /// declares.
    ///
    /// # Errors
    /// If the backend cannot be reached.
    pub fn workspaces(&self) -> Result<Vec<String>> {
        let (names, gap) = self.list_workspaces()?;
        if let Some(gap) = gap {
            self.runner.agent().warn_once(&gap.to_string());
        }
        Ok(names)
    }

    /// Like [`Module::workspaces`], but returns the gap of an incomplete list or an absent state.
    pub(crate) fn list_workspaces(&self) -> Result<(Vec<String>, Option<Gap>)> {
        let (known, backend_type) = (&self.runner.agent().without_workspaces, self.backend_type());
        if lock(known).contains(&backend_type) {
            return Ok((vec![workspace::DEFAULT.to_owned()], None));
        }
        let mut command = self.backend_command(&LIST_WORKSPACES)?;
        let log = self.scratch.as_ref().map(Scratch::log);
        let log = log.filter(|_| self.location.site.backend.kind == "s3");
        if let Some(path) = &log {
            command.env("TF_LOG", "debug").env("TF_LOG_PATH", path);
        }
        let list = self.run_for_backend(&mut command, Stdio::piped())?;
        if list.failed_with(NO_WORKSPACES) {
            lock(known).insert(backend_type);
            return Ok((vec![workspace::DEFAULT.to_owned()], None));
        }
        let mut names = messages::workspaces(&String::from_utf8_lossy(&list.stdout));
        if !list.succeeded || names.is_empty() {
            return Err(list.error("tofu failed to list the workspaces").into());
        }
        let log = log.and_then(|path| fs::read(path).ok()).unwrap_or_default();
        let is_incomplete = memmem::find(&log, LISTING_DENIED.as_bytes()).is_some()
            && self.location.workspaces.is_empty();
        let gap = || Gap::new(self.location.site.source(), Sign::UnlistedWorkspaces);
        for name in self.unlisted_workspaces() {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        Ok((
            names,
            is_incomplete.then(gap).or(self.location.absence.clone()),
        ))
    }

    fn backend_type(&self) -> BackendType {
        let backend = &self.location.site.backend;
        BackendType {
            program: self.launch.program.clone(),
            kind: backend.kind.clone(),
            settings: backend.settings.keys().cloned().collect(),
        }
    }

    /// The workspaces that may have a state although the backend does not list them.
    pub(crate) fn unlisted_workspaces(&self) -> Vec<String> {
        let site = &self.location.site;
        let selected = self.launch.environment.workspace(&site.working);
        let selected =
            Some(selected).filter(|name| site.backend.kind == "s3" && name != workspace::DEFAULT);
        self.location
            .workspaces
            .iter()
            .cloned()
            .chain(selected)
            .collect()
    }
}
