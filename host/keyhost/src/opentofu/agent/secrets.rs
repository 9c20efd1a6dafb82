//! Hides the agent's inputs from the processes that it serves.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::process::Command;
use std::{env, path};

use keyhost_config::Config;
use keyhost_config::inputs::{OWN_PREFIX, TF_ENCRYPTION};

use super::sessions::Agent;
use crate::opentofu::unit::enclosing::Enclosing;

/// Removes the variables that hold keyhost's secrets from a command's environment.
pub fn remove_secrets(config: &Config, child: &mut Command) {
    remove(env::vars_os().map(|(name, _)| name), &[config], child);
}

fn remove(names: impl Iterator<Item = OsString>, configs: &[&Config], child: &mut Command) {
    for name in names {
        let text = name.to_string_lossy();
        if text
            .strip_prefix("TF_VAR_")
            .is_some_and(|name| is_sensitive(configs, name))
            || [TF_ENCRYPTION, "KEYHOST_AGE_IDENTITY"].contains(&&*text)
            || text.starts_with(OWN_PREFIX)
        {
            child.env_remove(&name);
        }
    }
}

fn is_sensitive(configs: &[&Config], variable: &str) -> bool {
    let mut names = configs
        .iter()
        .flat_map(|config| config.sensitive_variables());
    names.any(|name| name == variable)
}

impl Agent {
    /// Like [`remove_secrets`], for every configuration that the agent has loaded. Call it after
    /// generating `TF_ENCRYPTION`, because that loads the configurations that the command can
    /// reach.
    pub fn remove_secrets(&self, child: &mut Command) {
        let loaded = self.resolver.loader.loaded();
        let configs: Vec<_> = loaded.iter().map(|loaded| &loaded.config).collect();
        let names = self.environment().iter().map(|(name, _)| name);
        remove(names, &configs, child);
    }

    /// Describes the inputs that this agent has and its clients lack.
    pub(super) fn enclosing(&self) -> Enclosing {
        let (resolver, root) = (&self.resolver, self.root());
        let (inputs, outer) = (
            &resolver.loader.inputs,
            resolver.loader.enclosing.clone().unwrap_or_default(),
        );
        let name = |(name, _): &(String, String)| name.clone();
        let mut variables: BTreeSet<_> = inputs.values.iter().map(name).collect();
        for path in &inputs.files {
            variables.extend(
                root.config()
                    .context()
                    .variables_in(path)
                    .into_iter()
                    .flatten(),
            );
        }
        if !self.options.shares_environment {
            let loaded = resolver.loader.loaded();
            let configs: Vec<_> = loaded.iter().map(|loaded| &loaded.config).collect();
            let of_module = inputs.module_environment.iter().map(name);
            variables.extend(of_module.filter(|name| is_sensitive(&configs, name)));
            variables.extend(inputs.environment.iter().map(name));
        }
        variables.extend(outer.variables);
        Enclosing {
            config: root.identity().to_owned(),
            variables,
            var_files: inputs.files.iter().flat_map(path::absolute).collect(),
            is_overridden: root.config().is_overridden() || outer.is_overridden,
        }
    }
}
