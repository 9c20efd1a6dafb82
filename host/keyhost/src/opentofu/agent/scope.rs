//! Decides whether the agent serves a request.

use std::path::Path;
use std::sync::Arc;

use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::message;

use super::difference::Comparison;
use super::protocol::{Operation, Request};
use super::sessions::Agent;
use crate::error::Result;
use crate::keys::key_provider::KeyProviders;
use crate::opentofu::unit::caller::Caller;
use crate::opentofu::unit::command_check::check_command;
use crate::opentofu::unit::environment::Environment;
use crate::opentofu::unit::loader::Loaded;
use crate::opentofu::unit::site::StateVariables;

impl Agent {
    /// Returns the configuration that a request names, or `None` if the caller has to load it
    /// itself. A configuration that fails to load also gives `None`, so that the caller reports the
    /// error.
    pub(super) fn served_config(&self, request: &Request) -> Result<Option<Arc<Loaded>>> {
        let Request {
            config,
            caller,
            operation,
            ..
        } = request;
        let (resolver, is_root) = (&self.resolver, *config == self.root().identity());
        if is_root && matches!(operation, Operation::Tofu(..)) {
            return Ok(Some(Arc::clone(&resolver.loader.root)));
        }
        let is_helper = matches!(operation, Operation::Credentials { .. });
        if !(is_root || config.is_file() && (is_helper || self.is_in_repository(config))) {
            return Ok(None);
        }
        let site = caller
            .has_module()
            .then(|| resolver.site(&resolver.lookup, caller));
        let Ok(site) = site.transpose() else {
            return Ok(None);
        };
        let loaded = match &site {
            Some(site) => resolver
                .loader
                .load(config, site.workspace(caller), &site.variables),
            None => resolver
                .loader
                .load(config, caller.workspace(), &StateVariables::default()),
        };
        let Ok(loaded) = loaded else {
            return Ok(None);
        };
        if self.is_overridden(&loaded, caller)
            || !is_helper && self.selects_other_keys(&loaded, caller)
            || !(is_root || self.needs_agent_inputs(&loaded, is_helper))
        {
            return Ok(None);
        }
        if let Some(site) = &site {
            check_command(&resolver.lookup, &loaded.config, site, caller)?;
        }
        Ok(Some(loaded))
    }

    /// Whether the caller is a keyhost command whose own environment selects other keys.
    fn selects_other_keys(&self, loaded: &Arc<Loaded>, caller: &Caller) -> bool {
        let environment = caller.environment.as_ref().filter(|_| !caller.is_tofu);
        environment.is_some_and(|environment| {
            let session = self.session(loaded);
            let all = loaded.config.addresses(PluginKind::KeyProvider);
            let used = all.filter(|it| !session.providers().is_only_member(it));
            let comparison = self.comparison(session.providers(), environment);
            let differs = !comparison.differences(None, &Vec::from_iter(used.cloned())).is_empty();
            if differs && self.needs_agent_inputs(loaded, false) {
                self.warn_once(&message!(
                    "an inner keyhost command selects another key, so it does not get the variables of this `exec`",
                    help = "give it those variables too, or run the outer `exec` with --keep-env"
                ).to_string());
            }
            differs
        })
    }

    /// Compares this agent with a client that has the environment `theirs`.
    pub(crate) fn comparison<'a>(
        &'a self,
        providers: &'a KeyProviders<'a>,
        theirs: &'a Environment,
    ) -> Comparison<'a> {
        Comparison {
            providers,
            own: self.environment(),
            theirs,
            hidden: self.secret_variables(),
        }
    }

    fn is_in_repository(&self, config: &Path) -> bool {
        let lookup = &self.resolver.lookup;
        lookup.is_enabled
            && config.ends_with(keyhost_config::lookup::FILE_NAME)
            && config.starts_with(lookup.top())
    }

    /// Whether a configuration needs a variable that the agent has and its clients did not inherit.
    /// For a credentials helper, a variable counts even if the client could read it from the
    /// variable's `command` or `file`.
    fn needs_agent_inputs(&self, loaded: &Loaded, is_helper: bool) -> bool {
        let (config, names) = (&loaded.config, self.enclosing().variables);
        names.iter().any(|name| {
            config.has_variable(name) && (is_helper || config.variable_source(name).is_none())
        })
    }

    /// Whether the caller has its own value for a variable of the configuration.
    pub(super) fn is_overridden(&self, loaded: &Loaded, caller: &Caller) -> bool {
        let is_inherited = |name: &str, value: &str| {
            let mut own = self.resolver.loader.inputs.environment.iter();
            self.options.shares_environment && own.any(|own| own.0 == name && own.1 == value)
        };
        let mut variables = caller.variables.iter();
        variables
            .any(|(name, value)| loaded.config.has_variable(name) && !is_inherited(name, value))
    }
}
