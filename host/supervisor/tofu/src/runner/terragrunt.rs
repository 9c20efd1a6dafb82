//! Asks Terragrunt about its stacks and units, and how it would run `tofu` in them.
//!
//! Only Terragrunt knows a unit's backend, working directory and credentials. So keyhost runs it
//! with a [*stand-in*](super::relay) for `tofu`, which relays each call to this process instead of
//! running it. [`Terragrunt::render`] evaluates a unit, and [`Terragrunt::prepare`] records the
//! call.
//!
//! keyhost then runs `tofu` itself. Running every command through Terragrunt would install
//! providers, read the unit's dependencies each time, and select the unit's workspace in those
//! dependencies too.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use keyhost_config::Context;
use keyhost_config::outline::Outline;
use keyhost_config::paths::{canonical, directory_of, module_name};
use keyhost_config::states::Declaration;
use keyhost_config::terragrunt::Includes;
use keyhost_keys::agent::protocol::Payload;
use keyhost_keys::error::tofu::command_failure;
use keyhost_keys::error::{Error, Result, TofuError, failure};
use keyhost_keys::migration::{Migration, OtherMethod};
use keyhost_secrets::file;
use keyhost_secrets::message::message;
use keyhost_secrets::shown_text::sanitize;
use memchr::memmem;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::Value;

use super::command::{self, start_quickly};
use super::messages::{
    self, MISSING_VALUE, NO_OUTPUTS, NO_VALUES, NOT_INITIALIZED, UNKNOWN_VARIABLE,
};
use super::module::{Module, StateOutputs};
use super::preview::{self, Preview};
use super::process::{self, Finished};
use super::relay::{Call, FINAL_CALL, PROGRAM, Relay};
use super::snapshot::Snapshot;
use super::{Launch, Runner};
use crate::encryption::Access;
use crate::state_resolution::caller::Caller;
use crate::state_resolution::environment::terragrunt_setting;
use crate::state_resolution::lookup::Origin;
use crate::state_resolution::site;
use crate::state_resolution::site::{Location, Site, StateVariables};
use crate::state_resolution::tree::{STACK_DIRECTORY, STACK_FILE, UNIT_FILES};

/// Terragrunt removes this file after it has initialized a unit whose source changed.
const INIT_REQUIRED: &str = ".terragrunt-init-required";

/// Terragrunt writes this file into the data directory after an `init`, and runs no other while the
/// file matches the module.
const INIT_FINGERPRINT: &str = "terragrunt-init-fingerprint";

/// Terragrunt copies this file from its working directory to the unit after an `init`.
const LOCK_FILE: &str = ".terraform.lock.hcl";

/// Holds a unit's null inputs while `tofu` runs. One that is left over would override later inputs.
const NULL_VARIABLES: &str = ".terragrunt-null-vars.auto.tfvars.json";

/// Hold the inputs of `variables` blocks. Terragrunt keeps them in its copy of a unit. In the unit
/// itself, they exist only while `tofu` runs, and Terragrunt refuses to replace them.
const VARIABLES_FILES: [&str; 2] = ["terragrunt.auto.tfvars", "terragrunt.auto.tfvars.json"];

/// Terragrunt's environment variables, without their `TG_` or `TERRAGRUNT_` prefix, that keyhost
/// removes.
const IGNORED_SETTINGS: &[&str] = &[
    // These would select other units.
    "ALL",
    "CONFIG",
    "DISCOVERY_BOUNDARY",
    "FILTER",
    "FILTER_AFFECTED",
    "FILTERS_FILE",
    "GRAPH",
    "NO_STACK_GENERATE",
    "QUEUE_CONSTRUCT_AS",
    "QUEUE_EXCLUDE_DIR",
    "QUEUE_EXCLUDES_FILE",
    "QUEUE_INCLUDE_DIR",
    "QUEUE_INCLUDE_UNITS_READING",
    "UNITS_THAT_INCLUDE",
    "WORKING_DIR",
    // These would hide the `init` call.
    "AUTO_INIT",
    "NO_AUTO_INIT",
    // This would evaluate a backend with mock outputs, and so find another location.
    "NO_DEPENDENCY_OUTPUTS",
    // This would start a provider cache, although keyhost installs no providers.
    "PROVIDER_CACHE",
    // These would change the output of `render`, or write it to a file.
    "RENDER_WITH_METADATA",
    "RENDER_WRITE",
    "WITH_METADATA",
    "WRITE",
    // These would write files, the first two with the outputs of dependencies.
    "DEBUG",
    "INPUTS_DEBUG",
    "PROFILE_CPU",
    "PROFILE_DIR",
    "PROFILE_GOROUTINE",
    "PROFILE_MEM",
    "REPORT_FILE",
    "REPORT_SCHEMA_FILE",
    // This would delete Terragrunt's copy of a unit, with any local state in it.
    "SOURCE_UPDATE",
    // This would change the backend.
    "BACKEND_BOOTSTRAP",
];

const FIND: [&str; 4] = ["find", "--json", "--include", "--no-filters-file"];

/// The maximum number of lines that an error quotes from Terragrunt.
const MAXIMUM_LINES: usize = 4;

/// The size limit for the Terragrunt files that keyhost reads.
const MAXIMUM_FILE: usize = 16 << 20;

/// Runs Terragrunt commands in one directory.
pub(crate) struct Terragrunt<'a> {
    runner: &'a Runner<'a>,
    /// The absolute path with symbolic links unresolved, because Terragrunt derives the state's
    /// location from it.
    directory: PathBuf,
}

/// The result of evaluating a unit's configuration.
pub(crate) struct Rendered {
    /// The unit's `source`, if that is a local directory.
    pub(crate) source: Option<PathBuf>,
    program: OsString,
    /// The `config` of a `remote_state` block for S3. With it, `status` checks whether Terragrunt
    /// would find unencrypted outputs in the bucket.
    bucket: Option<Value>,
    /// In a [preview], the environment variables of `tofu` that lack their real values.
    pub(crate) unreal_variables: Vec<String>,
}

/// A unit in the output of `terragrunt find`. Its paths are relative to the searched directory.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Listed {
    pub(crate) path: PathBuf,
    pub(crate) include: Includes,
    pub(crate) dependencies: Vec<PathBuf>,
    /// The files that the unit's configuration reads.
    pub(crate) reading: Vec<PathBuf>,
}

/// An error in the output of `terragrunt hcl validate --json`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Diagnostic {
    summary: String,
    detail: String,
    range: Option<SourceRange>,
}

#[derive(Deserialize)]
struct SourceRange {
    filename: PathBuf,
}

/// How Terragrunt is run when a stand-in for `tofu` relays its calls to keyhost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RelayMode {
    Render,
    Init,
    /// Runs `plan`, for a unit whose mock outputs are allowed only for planning.
    Plan,
    /// Like `Init`, but the real `tofu` handles every call except the unit's own final `init`. This
    /// is for a dependency whose hooks run `tofu` themselves, and so need a real `init`.
    InitWithDependencies,
    /// Runs `terragrunt exec`, for a unit that `terragrunt run` excludes.
    Exec,
}

/// The result of running Terragrunt with the stand-in for `tofu` that relays its calls to keyhost.
struct Relayed {
    finished: Finished,
    /// The working directory and launch settings of the `tofu` call that keyhost asked Terragrunt
    /// to make, which is marked with `FINAL_CALL`.
    prepared: Option<(PathBuf, Launch)>,
    /// The last failure of a call, such as for a dependency's outputs. If Terragrunt fails, this is
    /// reported in place of its own error.
    cause: Option<Error>,
    /// How many calls have got the outputs of an encrypted state.
    encrypted_reads: usize,
}

impl<'a> Terragrunt<'a> {
    pub(crate) fn new(runner: &'a Runner<'a>, directory: PathBuf) -> Self {
        Self { runner, directory }
    }

    /// Generates the units of a stack. Returns `false` if the stack is only a template: it needs
    /// `values` that no other stack has supplied.
    pub(crate) fn generate(&self) -> Result<bool> {
        let finished = self.run(&mut self.command(&["stack", "generate"])?, Stdio::null())?;
        if finished.succeeded {
            return Ok(true);
        }
        let needs_values = finished.failed_with(NO_VALUES) || finished.failed_with(MISSING_VALUE);
        if needs_values && self.lacks_values(&[STACK_FILE]) {
            return Ok(false);
        }
        Err(self.error(&finished, "Terragrunt failed to generate the stack"))
    }

    /// Whether a unit below this directory includes this directory's `terragrunt.hcl`.
    pub(crate) fn is_included(&self) -> Result<bool> {
        let units = self.find(&mut self.command(&FIND)?)?;
        let mut paths = units.iter().flat_map(|unit| unit.include.values());
        Ok(paths.any(|path| {
            let path = self.directory.join(path);
            UNIT_FILES.iter().any(|name| path.ends_with(name))
                && path.parent().map(canonical) == Some(canonical(&self.directory))
        }))
    }

    /// The files that this unit includes.
    fn includes(&self) -> Result<Includes> {
        let units = self.find(&mut self.command(&FIND)?)?;
        let own = units.into_iter().find(|unit| unit.path == Path::new("."));
        Ok(own.map_or_default(|unit| unit.include))
    }

    /// Lists these units below `top` with their dependencies. Other units may run commands, so they
    /// are evaluated only if one of these depends on them.
    ///
    /// A unit whose path could be taken for a filter expression is omitted. The caller treats its
    /// dependencies as unknown.
    pub(crate) fn list<'p>(
        &self,
        top: &Path,
        units: impl Iterator<Item = &'p Path>,
    ) -> Result<Vec<Listed>> {
        let is_plain = |path: &&str| {
            !path.contains("...")
                && path
                    .chars()
                    .all(|c| c.is_alphanumeric() || "-_./".contains(c))
        };
        let filters: Vec<_> = units
            .filter_map(Path::to_str)
            .filter(is_plain)
            .map(|path| format!("--filter=./{path}"))
            .collect();
        if filters.is_empty() {
            return Ok(Vec::new());
        }

        let mut command = self.command(&FIND)?;
        command.args(["--dependencies", "--reading", "--working-dir"]);
        self.find(command.arg(top).args(filters))
    }

    fn find(&self, command: &mut Command) -> Result<Vec<Listed>> {
        let finished = self.run(command, Stdio::piped())?;
        json(&finished)
            .and_then(|units| serde_json::from_value::<Option<_>>(units).ok())
            .map(Option::unwrap_or_default)
            .ok_or_else(|| self.error(&finished, "Terragrunt failed to list the units"))
    }

    /// Evaluates a unit. Returns `None` if it is a template, which works only with the `values` of
    /// a stack.
    pub(crate) fn render(&self, outputs: &Outputs) -> Result<Option<Rendered>> {
        let environment = self.runner.agent().environment();
        let named = environment
            .get("TG_TF_PATH")
            .or(environment.get("TERRAGRUNT_TFPATH"));
        let program = named.map_or_else(|| self.runner.tofu(), OsString::from);

        let Relayed {
            finished, cause, ..
        } = self.relayed(RelayMode::Render, &program, outputs)?;
        if self.is_template(&finished)? {
            return Ok(None);
        }
        let Some(config) = json(&finished) else {
            return Err(cause.unwrap_or_else(|| {
                self.error(&finished, "Terragrunt failed to evaluate the unit")
            }));
        };

        // In `modules//app`, the `//` is an ordinary separator here, which gives the module itself.
        let source = config["terraform"]["source"].as_str().and_then(|source| {
            let path = source.strip_prefix("file://").unwrap_or(source);
            fs::canonicalize(self.directory.join(path)).ok()
        });

        // As in Terragrunt, the environment overrides the unit's `terraform_binary`.
        let program = match config["terraform_binary"].as_str() {
            Some(own) if !own.is_empty() && named.is_none() => OsString::from(own),
            _ => program,
        };
        // A relative path starts in the unit, but `tofu` will run in other directories.
        let is_path = Path::new(&program).components().count() > 1;
        let program = if is_path {
            canonical(&self.directory).join(program).into()
        } else {
            program
        };

        let state = &config["remote_state"];
        let bucket = (state["backend"] == "s3").then(|| state["config"].clone());
        Ok(Some(Rendered {
            source,
            program,
            bucket,
            unreal_variables: match outputs.preview {
                Some(_) => preview::check_rendered(&self.directory, &config, || self.includes())?,
                None => Vec::new(),
            },
        }))
    }

    /// Whether this unit, and not one of its dependencies, needs `values` that it does not have.
    fn is_template(&self, render: &Finished) -> Result<bool> {
        if !self.lacks_values(&UNIT_FILES) {
            return Ok(false);
        }

        // This text also matches the start of `terragrunt.hcl.json`.
        let directory = self.directory.display();
        let own = format!("{UNKNOWN_VARIABLE} {directory}/terragrunt.hcl");
        if render.failed_with(&own) && render.failed_with(NO_VALUES) {
            return Ok(true);
        }

        // A template's dependencies can crash `render`, or make it ignore all errors. `hcl validate`
        // skips them, but also covers the units in subdirectories.
        let mut validate = self.command(&["hcl", "validate", "--json"])?;
        let report = self.run(&mut validate, Stdio::piped())?;
        let diagnostics: Vec<Diagnostic> = last_json(&report.stdout)
            .and_then(|list| serde_json::from_value(list).ok())
            .unwrap_or_default();

        let unit = canonical(&self.directory);
        let is_below = |file: &Path| {
            let parent = directory_of(&self.directory.join(file));
            parent != unit && parent.starts_with(&unit)
        };
        Ok(diagnostics.iter().any(|diagnostic| {
            let is_about_values = diagnostic.detail.contains(NO_VALUES)
                || diagnostic.summary.starts_with(MISSING_VALUE);
            let range = diagnostic.range.as_ref();
            is_about_values && range.is_some_and(|range| !is_below(&range.filename))
        }))
    }

    /// Whether one of these files refers to `values`, and no stack has supplied them.
    fn lacks_values(&self, names: &[&str]) -> bool {
        let uses_values = names
            .iter()
            .flat_map(|name| file::read(&self.directory.join(name), MAXIMUM_FILE))
            .any(|text| memmem::find(&text, b"values.").is_some());

        uses_values
            && !self.directory.join("terragrunt.values.hcl").exists()
            && self.directory.iter().all(|part| part != STACK_DIRECTORY)
    }

    /// Has Terragrunt prepare a unit, and calls `examine` with its working directory, and how `tofu`
    /// runs there. Terragrunt's temporary variables files exist only until that returns.
    pub(crate) fn prepare<T>(
        &self,
        rendered: &Rendered,
        outputs: &Outputs,
        examine: impl FnOnce(&Path, Launch) -> Result<T>,
    ) -> Result<T> {
        let mut snapshot = Snapshot::default();
        for name in VARIABLES_FILES.into_iter().chain([NULL_VARIABLES]) {
            snapshot.add(self.directory.join(name))?;
        }

        let result =
            self.reach_final_call(&rendered.program, outputs)
                .and_then(|(working, launch)| {
                    if working != canonical(&self.directory) {
                        snapshot.add_as_missing(working.join(NULL_VARIABLES));
                    }
                    let bucket = rendered.bucket.clone();
                    examine(&working, Launch { bucket, ..launch })
                });

        snapshot.restore()?;
        result
    }

    /// If a plain `init` does not reach the final call, there is one retry, in the [`RelayMode`]
    /// that suits the outcome. A unit that would need two of those modes fails.
    fn reach_final_call(&self, program: &OsStr, outputs: &Outputs) -> Result<(PathBuf, Launch)> {
        let run = |mode| self.relayed(mode, program, outputs);
        let mut result = run(RelayMode::Init)?;

        let finished = &result.finished;
        let retry = match &result.prepared {
            Some(_) => None,
            None if finished.failed_with(NO_OUTPUTS) => Some(RelayMode::Plan),
            None if finished.failed_with(NOT_INITIALIZED) && outputs.preview.is_none() => {
                Some(RelayMode::InitWithDependencies)
            }
            None if finished.succeeded => Some(RelayMode::Exec),
            None => None,
        };
        if let Some(mode) = retry {
            let expected_reads = result.encrypted_reads;
            result = run(mode)?;

            // `terragrunt exec` cannot be kept from reading a bucket itself. It calls `tofu` unless
            // it finds outputs there, and in an encrypted state those are forged.
            let has_skipped_read = result.encrypted_reads < expected_reads;
            if mode == RelayMode::Exec && has_skipped_read && result.prepared.is_some() {
                return Err(failure(message!(
                    "Terragrunt took the outputs of a dependency from unencrypted fields in its state",
                    cause = "anyone who can write to the bucket could have added them",
                    help = "review what the units that depend on it applied, and rekey the dependency to remove the fields"
                )));
            }
        }

        match (result.prepared, result.cause) {
            (Some(prepared), _) => Ok(prepared),
            (None, Some(cause)) => Err(cause),
            (None, None) => {
                Err(self.error(&result.finished, "Terragrunt failed to prepare the unit"))
            }
        }
    }

    /// Runs Terragrunt with a stand-in for `tofu`, which relays each call to this process.
    ///
    /// Of the relayed calls, only `output` gets a real response, because Terragrunt needs the
    /// outputs of dependencies. The others succeed without output, so that Terragrunt carries on
    /// until the [`FINAL_CALL`], after which the stand-in kills it. With
    /// [`RelayMode::InitWithDependencies`], only that call arrives here.
    fn relayed(&self, mode: RelayMode, program: &OsStr, outputs: &Outputs) -> Result<Relayed> {
        let relays_only_final_call = mode == RelayMode::InitWithDependencies;
        let relay = Relay::new(&self.runner.encryption, relays_only_final_call)?;
        let mut command = self.relayed_command(mode, program, &relay.program())?;
        if let Some(preview) = &outputs.preview {
            preview.configure(&mut command);
        }

        let mut inits = BTreeMap::new();
        let mut snapshots = BTreeMap::<PathBuf, Snapshot>::new();
        let mut prepared = None;
        let mut encrypted_reads = 0;
        let mut respond = |call: Call| {
            let snapshot = snapshots.entry(call.directory.clone()).or_default();
            // The arguments of `init` hold the backend settings for later calls in its directory.
            // Before a `plan` or an `output`, they come from Terragrunt's automatic `init`.
            if call.command.words().first() == Some(&"init") {
                inits.insert(call.directory.clone(), call.command.clone());
                self.record_before_init(&call, snapshot)?;
            }

            let launch = Launch {
                program: program.to_owned(),
                environment: call.environment.clone(),
                init: inits.get(&call.directory).cloned(),
                bucket: None,
            };
            if call.is_final {
                prepared = Some((call.directory, launch));
            } else if call.command.words().first() == Some(&"output") {
                // Reading takes long, and the user may interrupt it.
                snapshot.restore()?;
                let read = outputs.read(self.runner, &call, launch)?;
                encrypted_reads += usize::from(read.is_encrypted);
                return Ok(read.json);
            }
            Ok(Payload::default())
        };

        let mut cause = None;
        let finished = relay.run(&mut command, self.runner.terragrunt_limit, |call| {
            respond(call).map_err(|error: Error| {
                // Terragrunt gets only the text. The error itself is kept for the user.
                let response = failure(&error);
                cause = Some(error);
                response
            })
        });

        for snapshot in snapshots.values() {
            snapshot.restore()?;
        }

        Ok(Relayed {
            finished: finished?,
            prepared,
            cause,
            encrypted_reads,
        })
    }

    /// Records the files that Terragrunt changes once this `init` has seemed to succeed.
    fn record_before_init(&self, init: &Call, snapshot: &mut Snapshot) -> Result<()> {
        let caller = Caller::new(&init.environment, &init.directory);
        snapshot.add(init.directory.join(INIT_REQUIRED))?;
        snapshot.add(caller.data_directory().join(INIT_FINGERPRINT))?;

        match self.runner.agent().resolver.lookup.origin(&caller) {
            Origin::Source(unit) => snapshot.add(unit.join(LOCK_FILE)),
            Origin::UnknownUnit | Origin::Dependency => Ok(()),
        }
    }

    fn relayed_command(
        &self,
        mode: RelayMode,
        program: &OsStr,
        stand_in: &Path,
    ) -> Result<Command> {
        let subcommand = match mode {
            RelayMode::Render => "render",
            RelayMode::Init | RelayMode::InitWithDependencies | RelayMode::Plan => "run",
            RelayMode::Exec => "exec",
        };
        let mut command = self.command(&[subcommand])?;
        command.arg("--tf-path").arg(stand_in);

        match mode {
            RelayMode::Render => command.arg("--json"),
            RelayMode::Init | RelayMode::InitWithDependencies => {
                command.args(["--", "init", FINAL_CALL])
            }
            RelayMode::Plan => command.args(["--", "plan", FINAL_CALL]),
            RelayMode::Exec => command
                .args(["--in-download-dir", "--"])
                .arg(stand_in)
                .arg(FINAL_CALL),
        };

        // The stand-in passes version queries, and calls that it does not relay, to `PROGRAM`. A
        // unit can choose that with `terraform_binary`, so it is unknown until `render` has
        // finished. Without it, the stand-in prints a fixed version.
        if mode != RelayMode::Render {
            command.env(PROGRAM, program);
        }
        Ok(command)
    }

    /// A Terragrunt command in this directory, under which any real `tofu` can only read states.
    fn command(&self, subcommand: &[&str]) -> Result<Command> {
        let runner = self.runner;
        let agent = runner.agent();
        let unit = agent.resolve(&agent.caller(&self.directory))?;
        let encryption = runner
            .encryption
            .clone()
            .access(Access::ReadOnly)
            .migration(runner.migration.clone());

        let is_ignored = |setting: &str| IGNORED_SETTINGS.contains(&setting);
        let environment = agent
            .environment()
            .iter()
            .filter(|(name, _)| !terragrunt_setting(name).is_some_and(is_ignored))
            .collect();

        let mut command = command::terragrunt(&environment, &self.directory);
        runner.connect_to_agent(&mut command, &encryption, &unit, &self.directory)?;
        // Without `PWD`, Terragrunt would see its directory with the symbolic links resolved.
        command.env("PWD", &self.directory);
        // Terragrunt is a Go program, which starts faster with less garbage collection.
        start_quickly(&mut command);

        // A `.terragrunt-filters` file could hide units.
        command
            .env("TG_NO_FILTERS_FILE", "true")
            .args(subcommand)
            .args(["--non-interactive", "--no-color"])
            .args(["--log-level=error", "--log-custom-format=%msg"]);
        Ok(command)
    }

    fn run(&self, command: &mut Command, stdout: Stdio) -> Result<Finished> {
        Ok(process::start(command, stdout)?.finish_within(self.runner.terragrunt_limit)?)
    }

    fn error(&self, finished: &Finished, summary: &'static str) -> Error {
        // keyhost needs Terragrunt 1.0, but spends a process on that check only after a failure.
        if let Some(line) = self.outdated_version() {
            return TofuError::OldTerragrunt(line).into();
        }

        match finished.error(summary) {
            TofuError::Failed { diagnostic, .. } => {
                command_failure(summary, shorten(&diagnostic)).into()
            }
            error => error.into(),
        }
    }

    /// The output of `terragrunt --version`, if it names a release before 1.0. It runs in this
    /// directory, for which a version manager may select its own release.
    fn outdated_version(&self) -> Option<String> {
        let mut command = command::terragrunt(self.runner.agent().environment(), &self.directory);
        let finished = self.run(command.arg("--version"), Stdio::piped()).ok()?;
        let output = String::from_utf8_lossy(&finished.stdout);
        let line = output.trim();

        let (major, _) = messages::version(line, "terragrunt version ")?;
        (major == 0).then(|| sanitize(line))
    }
}

/// The result of a command, if it succeeded.
pub(crate) fn json(finished: &Finished) -> Option<Value> {
    if !finished.succeeded {
        return None;
    }
    last_json(&finished.stdout)
}

/// Parses the JSON value that ends the output. `run_cmd` and hooks can print lines before it.
fn last_json(output: &[u8]) -> Option<Value> {
    let text = str::from_utf8(output).ok()?;
    text.rmatch_indices('\n')
        .map(|(position, _)| position + 1)
        .chain([0])
        .find_map(|start| serde_json::from_str(&text[start..]).ok())
}

/// Terragrunt prints each error in full, often twice, and then lists them. This keeps the first
/// line of each distinct item of that list. Without a list, it keeps the first error.
fn shorten(diagnostic: &str) -> String {
    let lines = || diagnostic.lines().map(str::trim);
    let list = lines().skip_while(|line| !line.ends_with(" occurred:"));
    let mut kept = Vec::new();
    for item in list.filter_map(|line| line.strip_prefix("* ")) {
        if !kept.contains(&item) {
            kept.push(item);
        }
    }

    if kept.is_empty() {
        kept.extend(lines());
    } else {
        // A hook or `run_cmd` says why it failed before Terragrunt does.
        let before = lines()
            .take_while(|line| !line.starts_with("Error: ") && !line.ends_with(" occurred:"))
            .take(MAXIMUM_LINES / 2);
        kept = before.chain(kept).collect();
    }

    kept.truncate(MAXIMUM_LINES);
    process::quoted(&kept).to_string()
}

/// The outputs that were read so far, by their backend's settings and their workspace. Units that
/// depend on the same state share its outputs, unless the backend lacks a required setting.
#[derive(Default)]
pub(crate) struct Outputs {
    known: Mutex<BTreeMap<String, StateOutputs>>,
    /// If this is set, no outputs are read.
    pub(crate) preview: Option<Preview>,
}

impl Outputs {
    pub(crate) fn for_preview() -> Result<Self> {
        Ok(Self {
            preview: Some(Preview::new()?),
            ..Self::default()
        })
    }

    /// Responds to a call of `tofu output -json`, by reading the dependency's state.
    pub(super) fn read(
        &self,
        runner: &Runner<'_>,
        call: &Call,
        launch: Launch,
    ) -> Result<StateOutputs> {
        // `terragrunt exec` and Terragrunt 1.0 ask for the outputs even in a preview.
        if self.preview.is_some() {
            return Err(failure(message!(
                "Terragrunt needs the outputs of a dependency"
            )));
        }

        let lookup = &runner.agent().resolver.lookup;
        let caller = Caller::new(&call.environment, &call.directory).running(call.command.clone());
        let mut site = Site::of(lookup, &caller)?;

        // keyhost's stand-in for `tofu` intercepted Terragrunt's `init` call, so no backend was
        // saved. Evaluate the backend from that call's arguments alone, without a declaration from
        // a `states` block. Which declared `var_files` apply depends on the backend, so redo that
        // too.
        if let Some(init) = &launch.init {
            let module = site::ModuleInputs {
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
        } else if site.needs_init(&caller) {
            // The site has the default local backend, in which the state would seem to be missing.
            return Err(failure(message!(
                "Terragrunt takes {} for initialized, but no backend is saved there",
                module_name(site.source()),
                help = "run `keyhost exec -- terragrunt init` in that unit"
            )));
        }

        let backend = &site.backend;
        let workspace = caller.workspace();
        let place = backend.describe(workspace, &call.environment);
        let key = format!("{place} {workspace} {:?}", backend.settings);

        // Cached outputs are not used for a partial backend, because the environment supplies its
        // missing settings and can differ between units. Caching its outputs does no harm, because
        // a backend that has those settings has another `key`.
        if backend.missing.is_none()
            && let Some(outputs) = self.known.lock().get(&key)
        {
            return Ok(outputs.clone());
        }

        let runner = runner_for_dependency(runner, &site.working);
        let outputs = Module::at(runner, Location::new(site), launch)?.outputs(workspace)?;
        self.known.lock().insert(key, outputs.clone());
        Ok(outputs)
    }
}

/// A dependency's directory may lack the method of a migration, because Terragrunt reads outputs there
/// without generating its files again. Until the dependency is migrated, keyhost's keys read its state.
fn runner_for_dependency<'a>(runner: &Runner<'a>, directory: &Path) -> Runner<'a> {
    let mut runner = runner.clone();
    if let Some(OtherMethod::Module(method)) = runner.migration.method() {
        let inputs = runner.agent().environment().inputs();
        if !Outline::read(directory, &inputs).methods.contains(method) {
            runner.migration = Migration::None;
        }
    }
    runner
}
