//! Examines the states of one location for anything that a retirement would lock out or leave open.

use keyhost_config::target::TargetName;
use keyhost_config::workspace;
use keyhost_secrets::message::{Explain, Message, message};
use keyhost_secrets::shown_text::sanitize;

use super::Retirement;
use crate::error::Result;
use crate::keys::key_provider::team::TeamBlock;
use crate::keys::key_provider::team::file::KeyFile;
use crate::keys::state::fallbacks;
use crate::opentofu::agent::Session;
use crate::opentofu::inventory::users::Use;
use crate::opentofu::inventory::{Gap, Inventory, Location};
use crate::opentofu::own_block;
use crate::opentofu::team::recovery_advice;
use crate::opentofu::tofu::{Module, Status};
use crate::opentofu::unit::error::{module_name, shown};

impl Retirement<'_> {
    pub(super) fn examine_location(
        &mut self,
        inventory: &Inventory<'_>,
        location: &Location,
        name: &str,
    ) -> Result<Option<Gap>> {
        let module = inventory.open(location)?;
        let (workspaces, gap) = module.list_workspaces()?;
        let mut found = Vec::new();
        for workspace in workspaces {
            let name = match workspace.as_str() {
                workspace::DEFAULT => name.to_owned(),
                other => format!("{name} (workspace {})", sanitize(other)),
            };
            found.extend(self.examine_state(&module, &workspace, &name)?);
        }
        // With a key file per workspace, this one's workspace may not be listed at all.
        let site = module.unit(workspace::DEFAULT)?.site;
        let agent = module.runner.agent();
        let selected = agent
            .environment()
            .workspace(self.key.providers.config.directory());
        let is_own = |unit| self.file().use_by(agent, &unit, false) == Use::Own;
        if found.is_empty() && module.unit(&selected).is_ok_and(is_own) {
            found.push(false);
            let declared = agent.resolver.lookup.declared(site.source())?;
            let path = site.backend.state_path(&selected);
            let gap = path.and_then(|it| Gap::of_absent_state(&declared, site.source(), it));
            self.unlisted.extend(gap.as_ref().map(Gap::explain));
        }
        self.absent += usize::from(!found.is_empty() && !found.contains(&true));
        Ok(gap)
    }

    /// Returns whether the state exists, or `None` if the retirement does not affect it.
    fn examine_state(
        &mut self,
        module: &Module<'_>,
        workspace: &str,
        name: &str,
    ) -> Result<Option<bool>> {
        let (agent, unit) = (module.runner.agent(), module.unit(workspace)?);
        let file = self.file();
        if file.use_by(agent, &unit, false) == Use::None {
            return Ok(None);
        }
        let session = agent.session(&unit.loaded);
        let (status, providers) = (module.compare(workspace, &session)?, session.providers());
        let team = providers.decide(&TargetName::State)?.team;
        let team = team
            .map(|it| TeamBlock::evaluate(&providers.blocks, &it))
            .transpose()?;
        if !team
            .as_ref()
            .is_some_and(|block| file.has_path(&block.path))
        {
            if file.edited == Some(session.identity()) && may_need_fallback(&status, team.as_ref())
            {
                self.blockers.push(message!(
                    "{name}: the state in {} may still need a fallback",
                    status.location,
                    help = "all key files of a configuration share its fallbacks, so have a member of that state's team run `rekey` first"
                ));
            } else if self.needs_retiring_key(&status, &session)? {
                self.blockers.push(message!(
                    "{name}: it has not moved to its own key",
                    help = "run `keyhost rekey --migrate-from parent` there"
                ));
            }
            return Ok(Some(status.exists));
        }
        self.states += usize::from(status.exists);
        for problem in &status.problems {
            let problem = message!("{name}: ", then = Message::parse(problem));
            self.blockers.push(match (status.is_retired(), status.encrypted) {
                (true, _) => problem.without_help().help(recovery_advice(unit.site.source())),
                (_, true) => problem.or_help(Some("run `keyhost rekey` on these directories")),
                (_, false) => problem.help("review the state, then run `keyhost rekey --migrate-from unencrypted` on its directory"),
            });
        }
        if self.edited.as_deref() != Some(session.identity()) {
            let config = shown(session.path());
            for fallback in fallbacks::forgeable(providers) {
                self.add_fallback(message!(
                    "{config}: {}",
                    fallbacks::describe(&fallback),
                    help = "remove the fallback, as `keyhost team retire --remove-fallbacks` does in that file's directory"
                ));
            }
        }
        if let Some(problem) = own_block::problem(agent, &unit) {
            self.add_fallback(message!(
                "{}: ",
                module_name(unit.site.source()),
                then = problem
            ));
        }
        Ok(Some(status.exists))
    }

    /// For a module that is configured with another key: whether its state is still encrypted with
    /// an earlier generation of this team key, or possibly with a fallback that is being removed.
    fn needs_retiring_key(&self, status: &Status, session: &Session) -> Result<bool> {
        let mut accepted = self.draft.contents.accepted();
        if accepted.any(|it| Some(it.reference) == status.readers.generation) {
            return Ok(true);
        }
        let (config, is_edited) = (session.config(), self.edited.is_some());
        if !is_edited || status.providers.is_empty() || status.readers.generation.is_some() {
            return Ok(false);
        }
        let decision = session.providers().decide(&TargetName::State)?;
        let own = (decision.writer().own_provider()).map(|it| config.metadata_key(it));
        let has_own_metadata = |key: &str| status.providers.iter().any(|it| it == key);
        Ok(status.has_other_key
            || status.method.is_none() && !own.transpose()?.is_some_and(has_own_metadata))
    }

    fn add_fallback(&mut self, problem: Message) {
        if !self.fallbacks.contains(&problem) {
            self.fallback_texts.push(problem.to_string());
            self.fallbacks.push(problem);
        }
    }
}

/// For a state that is configured for another key file, which this user may be unable to unlock.
fn may_need_fallback(status: &Status, team: Option<&TeamBlock>) -> bool {
    let Some(team) = team.filter(|_| status.exists) else {
        return false;
    };
    let has_generation =
        |file: KeyFile| (status.readers.generation).is_some_and(|it| file.contents.has(&it));
    status.has_other_key || !KeyFile::read(&team.path).is_ok_and(has_generation)
}
