//! Decides whether the agent serves the configuration that a request names.
//!
//! The agent evaluates a configuration with the variables that `keyhost exec` was given. A client
//! that it declines evaluates the configuration with its own. So the agent declines a client whose
//! own inputs would select another key, as in `KEYHOST_VAR_env=prod keyhost state …` in a shell
//! under `exec`.
//!
//! Otherwise it serves the *root* configuration, with which `exec` started. It serves another one only if
//! the client could not do without it, or would have to prompt again.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use keyhost_keys::agent::protocol::Operation;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::message;

use crate::agent::Agent;
use crate::agent::protocol::AgentRequest;
use crate::agent::secrets::{enclosing, hides_key_of};
use crate::state_resolution::caller::Caller;
use crate::state_resolution::loader::Loaded;
use crate::state_resolution::site::{Site, StateVariables};

/// Returns the configuration that a request names, or `None` to decline.
pub(super) fn served_config(agent: &Agent, request: &AgentRequest) -> Option<Arc<Loaded>> {
    let AgentRequest { config, caller, .. } = request;
    let resolver = &agent.resolver;

    // A call of the generated `TF_ENCRYPTION` names the root configuration for every module.
    // `call::serve_call` finds the module's own, and may still decline.
    if is_root(agent, config) && matches!(request.operation, Operation::Tofu(..)) {
        return Some(Arc::clone(&resolver.loader.root));
    }

    // The backend that a module uses selects its `var_files`, and so the configuration's variables.
    let site = caller
        .has_module()
        .then(|| resolver.site(&resolver.lookup, caller));
    let site = site.transpose().ok()?;

    match request.operation {
        Operation::Credentials { .. } => for_helper(agent, request, site.as_ref()),
        _ => for_keys(agent, request, site.as_ref()),
    }
}

/// The configuration of a client that asks for keys. It must be one of this repository's.
fn for_keys(agent: &Agent, request: &AgentRequest, site: Option<&Site>) -> Option<Arc<Loaded>> {
    let AgentRequest { config, caller, .. } = request;
    if !is_root(agent, config) && !is_in_repository(agent, config) {
        return None;
    }

    let loaded = load(agent, request, site)?;
    if selects_other_keys(agent, &loaded, caller) {
        return None;
    }

    let is_needed =
        is_root(agent, config) || lacks_value(agent, &loaded) || saves_unlocking(agent, &loaded);
    is_needed.then_some(loaded)
}

/// The configuration of a credentials helper. `tofu`'s own settings name that file, which is usually in the
/// user's home directory.
fn for_helper(agent: &Agent, request: &AgentRequest, site: Option<&Site>) -> Option<Arc<Loaded>> {
    let config = &request.config;
    let loaded = load(agent, request, site)?;

    let is_needed = is_root(agent, config)
        || !withheld_variables(agent, &loaded).is_empty()
        || (is_in_repository(agent, config) && saves_unlocking(agent, &loaded));
    is_needed.then_some(loaded)
}

/// `None` if the caller has a value of its own, or if loading fails. The client then reports that error.
fn load(agent: &Agent, request: &AgentRequest, site: Option<&Site>) -> Option<Arc<Loaded>> {
    let AgentRequest { config, caller, .. } = request;
    if !is_root(agent, config) && !config.is_file() {
        return None;
    }

    let loader = &agent.resolver.loader;
    let loaded = match site {
        Some(site) => loader.load(config, site.workspace(caller), &site.variables),
        None => loader.load(config, caller.workspace(), &StateVariables::default()),
    };
    loaded
        .ok()
        .filter(|loaded| !caller_overrides_variable(agent, loaded, caller))
}

/// The configuration's variables whose values the agent has, and its clients did not inherit.
fn withheld_variables(agent: &Agent, loaded: &Loaded) -> BTreeSet<String> {
    let mut names = enclosing(agent).variables;
    names.retain(|name| loaded.config.has_variable(name));
    names
}

/// Whether a withheld variable has no `command` or `file` from which the client could get a value.
fn lacks_value(agent: &Agent, loaded: &Loaded) -> bool {
    let withheld = withheld_variables(agent, loaded);
    withheld
        .iter()
        .any(|name| loaded.config.variable_source(name).is_none())
}

/// Whether the client would have to unlock a key of the configuration again, or could not.
fn saves_unlocking(agent: &Agent, loaded: &Arc<Loaded>) -> bool {
    hides_key_of(agent, &loaded.config)
        || agent.session(loaded).providers().teams().is_team_unlocked()
}

fn is_root(agent: &Agent, config: &Path) -> bool {
    config == agent.root().identity()
}

fn is_in_repository(agent: &Agent, config: &Path) -> bool {
    let lookup = &agent.resolver.lookup;
    lookup.searches_for_configs
        && config.ends_with(keyhost_config::lookup::FILE_NAME)
        && config.starts_with(lookup.top())
}

/// Whether the caller has its own `KEYHOST_VAR_…` for a variable of the configuration. A value that
/// it has inherited from the agent's environment does not count.
pub(super) fn caller_overrides_variable(agent: &Agent, loaded: &Loaded, caller: &Caller) -> bool {
    let is_inherited = |name: &str, value: &str| {
        let own = &agent.resolver.loader.inputs.environment;
        agent.options.shares_environment
            && own
                .iter()
                .any(|(own_name, own_value)| own_name == name && own_value == value)
    };

    caller
        .variables
        .iter()
        .any(|(name, value)| loaded.config.has_variable(name) && !is_inherited(name, value))
}

/// Whether the caller is a keyhost command whose own environment selects other keys.
fn selects_other_keys(agent: &Agent, loaded: &Arc<Loaded>, caller: &Caller) -> bool {
    // A client asks for this comparison by sending its environment, as an inner command does.
    let Some(environment) = &caller.environment else {
        return false;
    };
    // The inputs of `tofu` are compared by `key_check`, which refuses instead.
    if caller.is_tofu {
        return false;
    }

    let session = agent.session(loaded);
    let comparison = agent.comparison(session.providers(), environment);
    // A provider that is only a team key's member may be another user's, with that user's inputs.
    let used: Vec<_> = loaded
        .config
        .addresses(PluginKind::KeyProvider)
        .filter(|address| !session.providers().teams().is_only_member(address))
        .cloned()
        .collect();
    let differs = !comparison.differences(None, &used).is_empty();

    if differs && lacks_value(agent, loaded) {
        let warning = message!(
            "an inner keyhost command selects another key, so it does not get the variables of this `exec`",
            help = "give it those variables too"
        );
        agent.warn(&warning);
    }
    differs
}
