//! Finds the workspaces of a module that a retirement affects, and decides whether those that
//! cannot be examined block it.
//!
//! A module is examined if its own or a parent's configuration may have the key file ([`KeyFileUse`]), or
//! if the key file's list of states has its location. Then any error blocks the retirement. So does any
//! [`Gap`], a sign that the search has missed a state, unless the module has moved to another key.
//!
//! The use is first worked out for the module as a whole, for any workspace and variables, and then for
//! each workspace, because each may select another key file.

use std::path::Path;

use keyhost_config::lookup::FILE_NAME;
use keyhost_config::paths::{argument, canonical, module_name};
use keyhost_config::workspace;
use keyhost_keys::error::{Error, Result};
use keyhost_secrets::message::{Advice, Explain, Message, advice, command, message};
use keyhost_secrets::shown_text::sanitize;

use super::Retirement;
use crate::inventory::users::KeyFileUse;
use crate::inventory::{Entry, Gap, Inventory, Location, Verdict};
use crate::runner::module::Module;
use crate::state_resolution::gap::Sign;
use crate::state_resolution::neighbour::is_neighbour;
use crate::state_resolution::state_list::StateList;

impl Retirement<'_> {
    /// Examines the states of one inventory entry, if they might use this team key. `complete`
    /// adapts each line of advice in the entry's error, whose commands are meant for its directory.
    pub fn examine(
        &mut self,
        inventory: &mut Inventory<'_>,
        entry: Entry,
        complete: impl Fn(Advice) -> Advice,
    ) {
        if matches!(entry.verdict, Verdict::Skipped(_)) && entry.gaps.is_empty() {
            return;
        }

        let source = canonical(&entry.directory);
        let name = module_name(&source);
        let usage = inventory.use_of(&entry, self.selected_file());
        let is_in_list =
            matches!(&entry.verdict, Verdict::Covered(location) if self.is_in_list(location));
        if usage == KeyFileUse::None && !is_in_list {
            return;
        }
        // The states cannot be judged without the settings that were replaced.
        if usage == KeyFileUse::Overridden {
            self.blockers
                .push(Gap::new(&source, Sign::Overridden).explain());
            return;
        }

        let examined = match entry.verdict {
            Verdict::Skipped(_) => Ok(None),
            Verdict::Covered(location) => self.examine_location(inventory, &location, &name),
            Verdict::Unknown(error) => Err(error),
        };

        let mut blockers = Vec::new();
        let has_other_key = matches!(usage, KeyFileUse::ParentOfOtherTeam | KeyFileUse::None);
        if !has_other_key {
            let location_gap = examined.iter().flatten();
            blockers.extend(entry.gaps.iter().chain(location_gap).map(Gap::explain));
        }
        if let Err(error) = &examined {
            blockers.push(failure_blocker(error, &name, &source, complete));
        }

        for mut blocker in blockers {
            // A *neighbour* does not use keyhost, but its state may have got this key from another
            // directory. The usual advice does not fit such a module.
            if is_neighbour(&inventory.lookup(&entry.directory), &source) {
                blocker = blocker.without_help().help(self.neighbour_advice());
            } else if usage == KeyFileUse::ParentOfOtherTeam {
                blocker = blocker.help(self.other_team_advice());
            }
            self.blockers.push(blocker);
        }
    }

    /// How to leave out a module whose backend only another team can read. The list of states shows
    /// if that leaves out too much.
    fn other_team_advice(&self) -> String {
        let directory = canonical(self.key.providers.config().directory());
        format!(
            "if its states have had their own key since the start, run the command again with `--config {}` and the directories of the other modules",
            argument(&directory.join(FILE_NAME))
        )
    }

    /// How to leave out a neighbour that keyhost cannot examine.
    pub(super) fn neighbour_advice(&self) -> String {
        let config = self.key.providers.config();
        let directory = canonical(config.directory());
        format!(
            "if only the modules in {} use this key, run the command again with `--config {} {}`",
            module_name(&directory),
            argument(&directory.join(FILE_NAME)),
            argument(&directory)
        )
    }

    /// Whether the key file's list of states has a location.
    fn is_in_list(&self, location: &Location) -> bool {
        let has_location = |list: &StateList| list.covers(&location.destination());
        self.list.as_ref().is_some_and(has_location)
    }

    /// Examines each workspace of a *location*, which is one set of backend settings. One gap is
    /// enough to block, so at most one is returned.
    fn examine_location(
        &mut self,
        inventory: &Inventory<'_>,
        location: &Location,
        name: &str,
    ) -> Result<Option<Gap>> {
        // With a key per workspace, the default one's may be unrelated, and must cause no prompt.
        let module = if self.key.providers.config().depends_on_workspace() {
            inventory.open(location)?
        } else {
            inventory.open_for_reading(location)?
        };
        let (workspaces, incomplete_list) = module.list_workspaces()?;
        // A `*` in the declared settings should apply to at least one of the workspaces.
        let unmatched_wildcard = module.wildcard_gap(&workspaces);

        let agent = module.runner.agent();
        let is_in_list = self.is_in_list(location);
        let mut affected = Vec::new();
        let mut has_state = false;
        for workspace in workspaces {
            // The list may show that a location once had this key, although it has another now.
            let unit = module.unit(&workspace)?;
            let had_key = is_in_list && !unit.loaded.config.depends_on_workspace();
            if !had_key && self.use_by(agent, &unit) == KeyFileUse::None {
                continue;
            }

            let name = match workspace.as_str() {
                workspace::DEFAULT => name.to_owned(),
                other => format!("{name} (workspace {})", sanitize(other)),
            };
            has_state |= self.examine_workspace(&module, &workspace, &name)?;
            affected.push(workspace);
        }

        self.add_unlisted_workspace(&module, &mut affected)?;
        if !affected.is_empty() && !has_state {
            self.empty_locations += 1;
        }

        // Whether an empty location is just not deployed yet is for the list of states to say.
        let no_state = module
            .take_empty_gap(&affected)
            .filter(|gap| !gap.may_be_undeployed());
        Ok(no_state.or(unmatched_wildcard).or(incomplete_list))
    }

    /// With a key file per workspace, the backend may not list this file's workspace at all. So if
    /// none is `affected`, this adds the workspace that selected the key file, if the module has
    /// that file in it. Its absent local state blocks only if the whole search finds no state.
    fn add_unlisted_workspace(
        &mut self,
        module: &Module<'_>,
        affected: &mut Vec<String>,
    ) -> Result<()> {
        let site = module.unit(workspace::DEFAULT)?.site;
        let agent = module.runner.agent();
        if !affected.is_empty() {
            return Ok(());
        }

        // The working directory's workspace selects the key file, even in a module below the
        // configuration. With `--config`, that of the configuration's directory may do so instead.
        let is_own = |unit| self.use_by(agent, &unit) == KeyFileUse::Own;
        let selected = [Path::new("."), self.key.providers.config().directory()]
            .into_iter()
            .map(|directory| agent.environment().workspace(directory))
            .find(|workspace| module.unit(workspace).is_ok_and(is_own));
        let Some(selected) = selected else {
            return Ok(());
        };

        module.note_empty(&selected);
        affected.push(selected.clone());

        let declared = agent.resolver.lookup.declared(site.source())?;
        let gap = site
            .backend
            .state_path(&selected)
            .and_then(|path| Gap::of_absent_state(&declared, site.source(), path));
        self.absent_local_states
            .extend(gap.as_ref().map(Gap::explain));
        Ok(())
    }
}

fn failure_blocker(
    error: &Error,
    name: &str,
    source: &Path,
    complete: impl Fn(Advice) -> Advice,
) -> Message {
    let plain = message!("{name}: ", then = error).or_help(error.help());
    if !error.may_suggest_team_command() {
        return plain.map_advice(complete);
    }

    // The error may be about another key file than the one that this command's options select, so
    // a suggested `team` command could act on the wrong file.
    let module = argument(source);
    plain.without_help().help(advice!(
        "run `{}`, and follow its advice",
        command!("status {module}")
    ))
}
