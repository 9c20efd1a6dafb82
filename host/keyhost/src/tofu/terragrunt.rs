//! Asks Terragrunt about its stacks and units.
//!
//! Running every command through Terragrunt would install providers, read the unit's dependencies
//! each time, and select the unit's workspace in those dependencies too.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use keyhost_config::Context;
use keyhost_config::states::Declaration;
use keyhost_secrets::file;
use keyhost_secrets::shown_text::fit;
use memchr::memmem;
use serde_json::Value;

use super::error::TofuError;
use super::messages::{self, NO_OUTPUTS, NO_VALUES};
use super::migration::Access;
use super::module::Module;
use super::process::{self, Finished};
use super::relay::{Call, FINAL_CALL, PROGRAM, Relay};
use super::runner::{Launch, Runner};
use crate::agent::protocol::Payload;
use crate::error::{Error, Result, failure};
use crate::unit::caller::{Caller, canonical};
use crate::unit::download::as_in_shell;
use crate::unit::location::Location;
use crate::unit::site::{self, Site, StateVariables};
use crate::unit::tree::{STACK_DIRECTORY, STACK_FILE, UNIT_FILES};

/// Terragrunt removes this file after it has initialized a unit whose source changed.
const INIT_REQUIRED: &str = ".terragrunt-init-required";

/// The outputs of dependencies, by their backend and workspace.
pub(crate) type Outputs = BTreeMap<String, Payload>;

/// Terragrunt, for one directory.
pub(crate) struct Terragrunt<'a> {
    runner: &'a Runner<'a>,
    directory: &'a Path,
    outputs: &'a mut Outputs,
}

/// What a unit's configuration says.
pub(crate) struct Rendered {
    /// Its `source`, if that is a local directory.
    pub(crate) source: Option<PathBuf>,
    program: OsString,
}

impl<'a> Terragrunt<'a> {
    pub(crate) fn new(
        runner: &'a Runner<'a>,
        directory: &'a Path,
        outputs: &'a mut Outputs,
    ) -> Self {
        Self {
            runner,
            directory,
            outputs,
        }
    }

    /// Generates the units of a stack. Returns `false` if it is a template.
    pub(crate) fn generate(&self) -> Result<bool> {
        let finished = process::run(&mut self.command(&["stack", "generate"])?, Stdio::null())?;
        match finished.succeeded
            || finished.failed_with(NO_VALUES) && self.lacks_values(&[STACK_FILE])
        {
            true => Ok(finished.succeeded),
            false => Err(self.error(&finished, "Terragrunt failed to generate the stack")),
        }
    }

    /// Whether a unit below the directory includes its `terragrunt.hcl`.
    pub(crate) fn is_included(&self) -> Result<bool> {
        let mut command = self.command(&["find", "--json", "--include", "--no-filters-file"])?;
        let finished = process::run(&mut command, Stdio::piped())?;
        let units = json(&finished)
            .ok_or_else(|| self.error(&finished, "Terragrunt failed to list the units"))?;
        let includes = units.as_array().into_iter().flatten();
        let includes = includes.filter_map(|unit| unit["include"].as_object());
        let mut paths = includes
            .flat_map(|named| named.values())
            .filter_map(Value::as_str);
        Ok(paths.any(|path| {
            let path = self.directory.join(path);
            UNIT_FILES.iter().any(|name| path.ends_with(name))
                && path.parent().map(canonical) == Some(canonical(self.directory))
        }))
    }

    /// Evaluates a unit. Returns `None` if it is a template.
    pub(crate) fn render(&mut self) -> Result<Option<Rendered>> {
        let environment = self.runner.agent().environment();
        let named = environment
            .get("TG_TF_PATH")
            .or(environment.get("TERRAGRUNT_TFPATH"));
        let program = named.unwrap_or("tofu".as_ref()).to_owned();
        let (finished, _, cause) = self.relayed(&["render", "--json"], &[], &program, false)?;
        if !finished.succeeded && self.lacks_values(&UNIT_FILES) {
            // Unlike `render`, this skips dependencies, on which a template can crash Terragrunt.
            let report = process::run(&mut self.command(&["hcl", "validate"])?, Stdio::piped())?;
            if String::from_utf8_lossy(&report.stdout).contains(NO_VALUES) {
                return Ok(None);
            }
        }
        let failed = || {
            cause.unwrap_or_else(|| self.error(&finished, "Terragrunt failed to evaluate the unit"))
        };
        let config = json(&finished).ok_or_else(failed)?;
        let source = config["terraform"]["source"].as_str().and_then(|source| {
            let path = source.strip_prefix("file://").unwrap_or(source);
            fs::canonicalize(self.directory.join(path)).ok()
        });
        let own = config["terraform_binary"].as_str();
        let own = own.filter(|name| !name.is_empty() && named.is_none());
        let program = own.map_or(program, OsString::from);
        let program = match Path::new(&program).components().count() > 1 {
            true => canonical(self.directory).join(program).into(),
            false => program,
        };
        Ok(Some(Rendered { source, program }))
    }

    /// Whether one of these files refers to `values`, and no stack has supplied them.
    fn lacks_values(&self, names: &[&str]) -> bool {
        let mut texts = names
            .iter()
            .flat_map(|name| file::read(&self.directory.join(name), 16 << 20));
        texts.any(|text| memmem::find(&text, b"values.").is_some())
            && !self.directory.join("terragrunt.values.hcl").exists()
            && self.directory.iter().all(|part| part != STACK_DIRECTORY)
    }

    /// Has Terragrunt prepare a unit. Returns its working directory, and how `tofu` runs there.
    pub(crate) fn prepare(&mut self, rendered: &Rendered) -> Result<(PathBuf, Launch)> {
        let program = &rendered.program;
        let mut result = self.relayed(&["run"], &["--", "init", FINAL_CALL], program, true)?;
        // Mock outputs are often allowed only for planning.
        if result.1.is_none() && result.0.failed_with(NO_OUTPUTS) {
            result = self.relayed(&["run"], &["--", "plan", FINAL_CALL], program, true)?;
        }
        match result {
            (_, Some(prepared), _) => Ok(prepared),
            (_, None, Some(cause)) => Err(cause),
            (finished, ..) => Err(self.error(&finished, "Terragrunt failed to prepare the unit")),
        }
    }

    /// Runs Terragrunt with the stand-in for `tofu`. Also returns the final call, and why the
    /// outputs of a dependency could not be read.
    #[allow(clippy::type_complexity)]
    fn relayed(
        &mut self,
        subcommand: &[&str],
        arguments: &[&str],
        program: &OsString,
        is_known: bool,
    ) -> Result<(Finished, Option<(PathBuf, Launch)>, Option<Error>)> {
        let relay = Relay::new(&self.runner.encryption)?;
        let mut command = self.command(subcommand)?;
        command
            .arg("--tf-path")
            .arg(relay.program())
            .args(arguments);
        command.env(
            PROGRAM,
            if is_known {
                program.as_os_str()
            } else {
                "".as_ref()
            },
        );
        let (mut inits, mut markers) = (BTreeMap::new(), Vec::new());
        let (mut prepared, mut cause) = (None, None);
        let finished = relay.run(&mut command, |call| {
            if call.command.words().first() == Some(&"init") {
                inits.insert(call.directory.clone(), call.command.clone());
                markers
                    .extend(Some(call.directory.join(INIT_REQUIRED)).filter(|path| path.exists()));
            }
            let launch = Launch {
                program: program.clone(),
                environment: call.environment.clone(),
                init: inits.get(&call.directory).cloned(),
            };
            if call.is_final {
                prepared = Some((call.directory, launch));
            } else if call.command.words().first() == Some(&"output") {
                return self
                    .dependency(&call, launch)
                    .map_err(|error| failure(cause.insert(error)));
            }
            Ok(Payload::default())
        });
        // Those units are still not initialized.
        for path in markers {
            fs::write(path, "").map_err(TofuError::temporary)?;
        }
        Ok((finished?, prepared, cause))
    }

    fn dependency(&mut self, call: &Call, launch: Launch) -> Result<Payload> {
        let lookup = &self.runner.agent().resolver.lookup;
        let caller = Caller::new(&call.environment, &call.directory).running(call.command.clone());
        let mut site = Site::of(lookup, &caller)?;
        if let Some(init) = &launch.init {
            let module = site::Module {
                source: site.source(),
                working: &site.working,
                context: &Context::default(),
                inputs: &call.environment.inputs(),
                init,
            };
            let (backend, _) = module.backend(&Declaration::default())?;
            let declared = lookup.declared(site.source())?.locations;
            site.variables = StateVariables::of(&module, &declared, Some(&backend))?;
            site.backend = backend;
        }
        let backend = &site.backend;
        let key = format!(
            "{} {} {:?}",
            backend.kind,
            caller.workspace(),
            backend.settings
        );
        // The environment completes a partial backend, and can differ between units.
        if let Some(outputs) = self.outputs.get(&key).filter(|_| backend.missing.is_none()) {
            return Ok(outputs.clone());
        }
        let location = Location {
            site,
            workspaces: Vec::new(),
            warning: None,
        };
        let outputs =
            Module::at(self.runner.clone(), location, launch)?.outputs(caller.workspace())?;
        self.outputs.insert(key, outputs.clone());
        Ok(outputs)
    }

    fn command(&self, subcommand: &[&str]) -> Result<Command> {
        let (runner, agent) = (self.runner, self.runner.agent());
        let unit = agent.resolve(&agent.caller(self.directory))?;
        let encryption = runner.encryption.clone().access(Access::ReadOnly);
        let encryption = encryption.migration(runner.migration.clone());
        // These would choose other units, start a provider cache, or read states without `tofu`.
        let is_unwanted = |name: &str| {
            let name = name
                .strip_prefix("TG_")
                .or(name.strip_prefix("TERRAGRUNT_"));
            name.is_some_and(|name| {
                [
                    "ALL",
                    "FILTER",
                    "WORKING_DIR",
                    "PROVIDER_CACHE",
                    "BACKEND_BOOTSTRAP",
                ]
                .contains(&name)
            })
        };
        let environment = agent.environment().iter();
        let environment = environment.filter(|(name, _)| !name.to_str().is_some_and(is_unwanted));
        let mut command = runner.command(
            "terragrunt".as_ref(),
            environment,
            &encryption,
            &unit,
            self.directory,
        )?;
        // Terragrunt names its download directory after this path, as a shell spells it.
        command.env("PWD", as_in_shell(&unit.site.working, agent.environment()));
        command
            .args(subcommand)
            .args(["--non-interactive", "--no-color"]);
        command.args(["--log-level=error", "--log-custom-format=%msg"]);
        Ok(command)
    }

    fn error(&self, finished: &Finished, summary: &'static str) -> Error {
        let version = process::run(Command::new("terragrunt").arg("--version"), Stdio::piped());
        let version = version.map(|it| String::from_utf8_lossy(&it.stdout).trim().to_owned());
        match version {
            Ok(line)
                if matches!(
                    messages::version(&line, "terragrunt version "),
                    Some((0, _))
                ) =>
            {
                TofuError::OldTerragrunt(fit(&line)).into()
            }
            _ => finished.error(summary).into(),
        }
    }
}

/// The JSON on the last line that starts one. `run_cmd` and hooks can print before it.
fn json(finished: &Finished) -> Option<Value> {
    let text = str::from_utf8(&finished.stdout)
        .ok()
        .filter(|_| finished.succeeded)?;
    let starts = text.rmatch_indices('\n').map(|(position, _)| position + 1);
    starts
        .chain([0])
        .find_map(|start| serde_json::from_str(&text[start..]).ok())
}
