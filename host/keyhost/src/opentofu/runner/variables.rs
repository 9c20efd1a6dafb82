//! Passes keyhost's variables on to a `tofu` that evaluates a method of the module.

use std::collections::BTreeSet;
use std::fs::File;

use keyhost_config::inputs::{Inputs, TF_ENCRYPTION};
use keyhost_config::module_values::{encryption_variables, used_variables, values};
use keyhost_config::workspace;
use keyhost_secrets::message::message;
use keyhost_secrets::shown_text::sanitize;
use serde_json::{Map, Value};
use tempfile::TempDir;

use super::error::TofuError;
use super::module::Module;
use super::scratch::disposable_directory;
use crate::error::{Result, failure};
use crate::keys::migration::Migration;
use crate::opentofu::paths::module_name;
use crate::opentofu::unit::command_line::CommandLine;
use crate::opentofu::unit::site;

pub(super) const VARIABLES_FILE: &str = "keyhost.tfvars.json";

/// A private directory with [`VARIABLES_FILE`], if there is anything to pass on. `-var` would show
/// the values to other users, and a file that keyhost was given may have been a pipe.
pub(super) fn variables_file(module: &Module<'_>) -> Result<Option<TempDir>> {
    let mut values = given_values(module)?;
    // Without planning, `tofu` evaluates only its settings, module sources and providers' `for_each`.
    let is_static = |kind: &str, is_secret: bool| {
        kind == "terraform" || !is_secret && matches!(kind, "module" | "provider")
    };
    if module
        .runner
        .agent()
        .environment()
        .get(TF_ENCRYPTION)
        .is_none()
        && let Some(needed) = used_variables(&module.location.site.working, is_static)
    {
        values.retain(|name, _| needed.contains(name));
    }
    if matches!(module.runner.migration, Migration::To(_)) {
        check_defaults(module, &values)?;
    }
    if values.is_empty() {
        return Ok(None);
    }
    let directory = disposable_directory().map_err(TofuError::temporary)?;
    let file = File::create_new(directory.path().join(VARIABLES_FILE));
    serde_json::to_writer(file.map_err(TofuError::temporary)?, &values)
        .map_err(TofuError::temporary)?;
    Ok(Some(directory))
}

/// The values that `tofu` would not find itself, from the lowest precedence to the highest.
fn given_values(module: &Module<'_>) -> Result<Map<String, Value>> {
    let site = &module.location.site;
    let unit = module.unit(workspace::DEFAULT)?;
    let config = &unit.loaded.config;
    let context = &unit.loaded.config.context().fork();
    let mut all = Map::new();
    let mut add = |inputs: Inputs, is_for_keyhost: bool| -> Result<()> {
        let pairs = inputs.environment.iter().chain(&inputs.values);
        let mut names = BTreeSet::from_iter(pairs.map(|(name, _)| name.clone()));
        for path in &inputs.files {
            names.extend(context.variables_in(path)?);
        }
        // A variable with a `command` or `file` is unrelated to the module's of that name.
        names.retain(|name| !is_for_keyhost || config.variable_source(name).is_none());
        if !names.is_empty() {
            all.extend(values(&site.working, context, &inputs, &names)?);
        }
        Ok(())
    };
    // The command runs without `TF_CLI_ARGS…`, so it lacks the variables in them.
    let inherited = ["plan", "apply", "init"]
        .map(|name| CommandLine::new(vec![name.to_owned()], &module.launch.environment));
    for init in inherited.iter().chain(&module.launch.init) {
        let module = site::Module {
            source: site.source(),
            working: &site.working,
            context,
            inputs: &Inputs::default(),
            init,
        };
        add(module.backend_inputs(&Default::default()), false)?;
    }
    let mut own = module.runner.agent().resolver.loader.inputs.clone();
    own.module_environment.clear();
    // `KEYHOST_VAR_…` is also the way to give keyhost another passphrase than `tofu`.
    own.environment.retain(|(name, _)| {
        config.has_variable(name)
            && config.sensitive_variables().all(|other| other != name)
            && !inherits(module, name)
    });
    add(own, true)?;
    let declared = Inputs {
        files: site.variables.files.clone(),
        ..Inputs::default()
    };
    add(declared, false)?;
    Ok(all)
}

/// Reports the variables that select the new key, but were not given. The user's own commands
/// may pass other values, and certainly do if other locations or an enclosing `exec` have one.
fn check_defaults(module: &Module<'_>, values: &Map<String, Value>) -> Result<()> {
    let site = &module.location.site;
    let agent = module.runner.agent();
    let enclosing = agent
        .resolver
        .loader
        .enclosing
        .iter()
        .flat_map(|it| &it.variables);
    let doubtful = BTreeSet::from_iter(site.variables.undeclared.iter().chain(enclosing));
    let used = match encryption_variables(&site.working) {
        Err(_) if doubtful.is_empty() => return Ok(()),
        used => used?,
    };
    for name in used
        .iter()
        .filter(|it| !values.contains_key(*it) && !inherits(module, it))
    {
        let is_doubtful = doubtful.contains(name);
        let name = sanitize(name);
        if is_doubtful {
            return Err(failure(message!(
                "the module's `encryption` block uses the variable {name}, whose value for this state is unknown",
                help = "declare this location with its `var_files` in the `states` block, or set TF_VAR_{name}"
            )));
        }
        let warning = message!(
            "the `encryption` block in {} gets the module's own value of the variable {name}",
            module_name(site.source()),
            help =
                "if you run tofu with another value, `rekey` needs it too, in --var or --var-file"
        );
        agent.warn_once(&warning.to_string());
    }
    Ok(())
}

fn inherits(module: &Module<'_>, variable: &str) -> bool {
    let name = format!("TF_VAR_{variable}");
    module.launch.environment.get(&name).is_some()
}
