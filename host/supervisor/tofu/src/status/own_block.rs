//! Reports an `encryption` block in a module that would accept data which `keyhost.hcl` does not.
//!
//! The rules refuse such a block when `tofu` uses it. A check must find it earlier, and also fails if
//! it [cannot be sure](Judgement) that the block keeps outsiders from forging data.

use std::cell::LazyCell;

use keyhost_config::outline::files_with_encryption;
use keyhost_config::paths::shown;
use keyhost_config::target::TargetName;
use keyhost_keys::state::fallbacks;
use keyhost_secrets::message::{Message, command, message};

use crate::agent::Agent;
use crate::encryption::committed::settings::{Judgement, Settings};
use crate::state_resolution::resolver::Unit;
use crate::state_resolution::survey::Survey;

/// Describes how a module's own block undermines the key of its state, if it does.
pub(crate) fn problem(agent: &Agent, unit: &Unit) -> Option<Message> {
    let session = agent.session(&unit.loaded);
    let providers = session.providers();
    if session.config().is_module_config() || providers.writer_of(&TargetName::State).is_none() {
        return None;
    }

    let settings = Settings::read(&unit.site.working, None);
    let module = LazyCell::new(|| Survey::of_module(&unit.site.working, agent.environment()));
    // With a plain `tofu`, nothing supplies the targets that the block omits.
    let applies = |target: &TargetName| {
        settings.declares(target) || (settings.is_standalone() && may_have_data(&module, target))
    };
    let is_stale = |target: &TargetName| {
        let mut methods = settings.judge(providers, target).into_iter();
        methods.any(|(_, judgement)| judgement != Judgement::Accepted)
    };

    let targets = settings.targets(session.config());
    let stale = targets
        .iter()
        .find(|name| applies(name) && is_stale(name))?;
    Some(describe(stale, unit))
}

fn may_have_data(module: &Survey, target: &TargetName) -> bool {
    match target {
        // The empty name stands for the `default` block. A named target does not cover the instances
        // that `count` or `for_each` gives its data source, so any data source needs the default. A
        // child module may have data sources too.
        TargetName::Remote(label) if label.is_empty() => {
            module.has_children || !module.sources.is_empty()
        }
        TargetName::Remote(label) => module.may_have_source(label),
        _ => true,
    }
}

fn describe(name: &TargetName, unit: &Unit) -> Message {
    let mut problem = message!(
        "the module's own `encryption` block accepts more than keyhost.hcl for {}",
        fallbacks::data_of(name),
        help = "delete that block, or regenerate it with `{}`",
        command!("init --print hcl")
    );
    // `tofu` runs in Terragrunt's copy of the module.
    if unit.site.working != unit.site.source() {
        // The advice names single files, because the rest of the copy may hold a local state.
        for path in &files_with_encryption(&unit.site.working) {
            problem = problem.help(format!(
                "Terragrunt keeps the files that it has generated, so also delete the block from {}",
                shown(path)
            ));
        }
    }
    problem
}
