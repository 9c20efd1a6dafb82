//! Records the options of the running command, and passes them on to the processes below it.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, Mutex, MutexGuard};

use keyhost::team::Selector;
use keyhost::tofu::{Invocation, program};
use keyhost_config::Config;
use keyhost_config::inputs::OWN_PREFIX;
use keyhost_config::paths::canonical;

use super::{Advice, WORKSPACE, is_pipe, variable_of};
use crate::cli::team::TeamCommand;
use crate::cli::values::{method_name, variable};
use crate::cli::{Cli, Command, Exec, Global, Modules};
use crate::mutex;
use crate::operands::in_shell;

/// The environment variable in which `exec` passes on its [`Advice`], as JSON.
const VARIABLE: &str = "KEYHOST_RUN_ADVICE";

static CURRENT: LazyLock<Mutex<Advice>> =
    LazyLock::new(|| Mutex::new(inherited().unwrap_or_default()));

/// The advice for the running command.
pub(crate) fn current() -> Advice {
    lock().clone()
}

/// Records the running command.
pub(crate) fn start(Cli { global, command }: &Cli) {
    let enclosing = inherited();
    // The user did not type these commands, so they speak for the `exec` that is above them.
    match command {
        Command::External(external) if external.keyhost_call.is_some() || enclosing.is_some() => {
            return;
        }
        Command::Exec(exec) if exec.keep => return,
        _ => {}
    }

    let mut advice = Advice {
        config: global.named_config(),
        is_config_from_environment: global.named_config() != global.config,
        ..Advice::plain()
    };
    if let Some(outer) = enclosing {
        advice.inherit(outer, global);
    }
    advice.add_inputs(global);

    match command {
        Command::Team(team) => {
            advice.key = team.key.as_ref().map(ToString::to_string);
            if let TeamCommand::Retire(retire) = &team.command {
                advice.directories.clone_from(&retire.directories);
            }
        }
        Command::Credentials(command) => advice.helper.clone_from(&command.helper),
        Command::Status(status) => advice.add_modules(&status.modules),
        Command::Rekey(rekey) => {
            advice.add_modules(&rekey.modules);
            advice.rekeyed_workspace.clone_from(&rekey.workspace);
        }
        Command::Exec(exec) => advice.add_exec(exec, global.allow_retired),
        _ => {}
    }

    *lock() = advice;
}

/// Records which variables a configuration declares, and the values that are public in it.
/// `options` are the arguments of `--var`.
pub(crate) fn add_config(config: &Config, options: &[String]) {
    let mut advice = lock();

    let given: BTreeMap<_, _> = options.iter().flat_map(|text| variable(text)).collect();
    for (name, value) in given {
        if config.is_public(&name, &value) {
            advice.variables.insert(name, Some(value));
        }
    }

    for (key, value) in env::vars_os() {
        if let Some((key, value)) = key.to_str().zip(value.to_str())
            && let Some(name) = variable_of(key)
        {
            if config.is_public(name, value) {
                advice.environment.insert(key.into(), value.into());
            } else if config.has_key_default(name) && !value.is_empty() {
                advice.required.insert(key.into());
            }
        }
    }

    if !advice.variables.is_empty() {
        let names = advice
            .variables
            .keys()
            .filter(|name| config.has_variable(name))
            .cloned()
            .collect();
        advice.declared.insert(canonical(config.directory()), names);
    }
}

/// Drops the values from the environment that are `taken` by no state, because its `var_files` set them.
/// `tofu` would inherit such a value in every other environment too, where `strict` refuses it.
pub(crate) fn keep_exported(taken: &BTreeSet<String>) {
    lock().retain_exported(|name| taken.contains(name));
}

/// Records the key file that the running command uses.
pub(crate) fn use_key(key: &Selector) {
    let advice = current().with_key(Some(key));
    *lock() = advice;
}

/// Lets the keyhost processes below a command repeat this one's options.
pub(crate) fn pass_on(command: &mut std::process::Command) {
    let advice = current();
    if advice != Advice::plain()
        && let Ok(text) = serde_json::to_string(&advice)
    {
        command.env(VARIABLE, text);
    }
}

impl Advice {
    fn plain() -> Self {
        Self {
            base: canonical(Path::new("")),
            ..Self::default()
        }
    }

    /// Takes over the variables of the enclosing `exec`.
    fn inherit(&mut self, outer: Self, global: &Global) {
        if global.var_file.is_empty() {
            self.var_files = outer
                .var_files
                .iter()
                .map(|file| file.as_ref().map(|path| outer.path_from(&self.base, path)))
                .collect();
        }

        self.variables.clone_from(&outer.variables);
        self.required.clone_from(&outer.required);
        self.environment.clone_from(&outer.environment);
        self.environment
            .retain(|name, _| name.starts_with(OWN_PREFIX));
        self.enclosing = Some(Box::new(outer));
    }

    /// Records the environment variables and global options that select a state or its key.
    fn add_inputs(&mut self, global: &Global) {
        for name in ["TF_DATA_DIR", WORKSPACE] {
            if let Ok(value) = env::var(name)
                && !value.is_empty()
            {
                self.environment.insert(name.into(), value);
            }
        }

        for (name, _) in global.var.iter().flat_map(|text| variable(text)) {
            self.variables.insert(name, None);
        }
        for file in &global.var_file {
            self.var_files.push((!is_pipe(file)).then(|| file.clone()));
        }
    }

    fn add_modules(&mut self, modules: &Modules) {
        self.directories.clone_from(&modules.directories);
        self.key_file.clone_from(&modules.key_file);
        self.tofu = modules.tofu.as_ref().map(PathBuf::from);
        self.migrate_from = modules
            .migrate_from
            .as_ref()
            .map(|method| method_name(method).into());
    }

    fn add_exec(&mut self, exec: &Exec, allows_retired: bool) {
        let invocation = Invocation::new(&exec.command);
        self.tofu = exec
            .command
            .first()
            .filter(|name| invocation.is_tofu() && *name != "tofu")
            // The shim names the program that `tofu` leads to anyway.
            .filter(|name| program::real("tofu".as_ref()).as_ref() != Some(name))
            .map(PathBuf::from);

        let directory = invocation.directory;
        if !directory.as_os_str().is_empty() {
            self.chdir = Some(directory.clone());
            self.module = Some(directory.clone());
            self.directories.push(directory);
        }

        self.migrate_from = exec
            .migrate_from
            .as_ref()
            .map(|method| method_name(method).into());
        if let Some(method) = &exec.migrate_to {
            self.exec_options
                .push(format!("--migrate-to {}", method_name(method)));
        }
        if allows_retired {
            self.exec_options.push("--allow-retired".into());
        }
        if exec.keep_env {
            self.exec_options.push("--keep-env".into());
        }

        if !exec.addresses.is_empty() {
            self.leases = Some(lease_arguments(exec));
        }
    }
}

fn lock() -> MutexGuard<'static, Advice> {
    mutex::lock(&CURRENT)
}

fn inherited() -> Option<Advice> {
    serde_json::from_str(&env::var(VARIABLE).ok()?).ok()
}

/// The ephemeral resources of `exec` and the options that pass their values, as shell text.
fn lease_arguments(exec: &Exec) -> String {
    let mut words: Vec<_> = exec.addresses.iter().map(ToString::to_string).collect();
    for (name, output) in &exec.env {
        words.push("--env".into());
        words.push(in_shell(format!("{name}={output}").as_ref()));
    }
    if exec.file_descriptor {
        words.push("--file-descriptor".into());
    }
    words.join(" ")
}
