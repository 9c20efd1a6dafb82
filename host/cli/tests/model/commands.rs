//! The shell commands that a user would type in the root of the checkout.

use keyhost_secrets::message::shell_word;

use crate::case::{Download, ENVIRONMENTS, Edit, Input, Kind, ROOT, Repository, Start, WORKSPACES};
use crate::files;
use crate::model::{Model, StateId};
use crate::plan::{Launch, Rekey};

/// The staging file for an edited configuration, relative to `$SANDBOX`.
pub(crate) const EDITED: &str = "edited.hcl";

/// The start of a `keyhost` command line that loads the configurations of `zones`. It sets
/// `var.env` if the repository needs that.
fn keyhost(repository: &Repository, zones: &[usize]) -> String {
    // `--var` is an error if the configuration does not declare the variable.
    let accepts_flag = zones.iter().all(|zone| repository.takes_input(*zone));
    match repository.input {
        Input::Flag if accepts_flag => format!("keyhost --var env={}", ENVIRONMENTS[1]),
        _ => format!("{}keyhost", variable(repository)),
    }
}

fn variable(repository: &Repository) -> String {
    if repository.zones().any(|zone| repository.takes_input(zone)) {
        format!("KEYHOST_VAR_env={} ", ENVIRONMENTS[1])
    } else {
        String::new()
    }
}

fn download(download: Download) -> &'static str {
    match download {
        Download::Unset => "",
        Download::OutsideCheckout => "TG_DOWNLOAD_DIR=$SANDBOX/downloads ",
        Download::InsideCheckout => "TG_DOWNLOAD_DIR=$CHECKOUT/.downloads ",
    }
}

fn keyhost_for_all(repository: &Repository) -> String {
    keyhost(repository, &repository.zones().collect::<Vec<_>>())
}

pub(crate) fn status(repository: &Repository, directory: Download) -> String {
    let keyhost = keyhost_for_all(repository);
    format!(
        "{}{keyhost} status --check --format json",
        download(directory)
    )
}

pub(crate) fn rekey(repository: &Repository, rekey: Rekey) -> String {
    let download = download(rekey.download);
    let keyhost = keyhost_for_all(repository);
    let mut command = match rekey.only {
        // This starts in the module, because the root configuration may not accept `--var`.
        Some(id) => format!(
            "cd {} && {download}keyhost rekey --var env={} --workspace {} .",
            repository.modules[id.module].directory(),
            repository.env(),
            WORKSPACES[id.workspace]
        ),
        None if rekey.in_exec => format!("{download}{keyhost} exec -- keyhost rekey"),
        None => format!("{download}{keyhost} rekey"),
    };

    if rekey.migrates {
        command += " --migrate-from parent";
    }
    if rekey.allows_new_readers {
        command += " --allow-new-readers";
    }
    command
}

pub(crate) fn initialize(repository: &Repository, unit: usize, directory: Download) -> String {
    format!(
        "cd {} && {}{}keyhost exec -- terragrunt run -- init",
        repository.modules[unit].directory(),
        download(directory),
        variable(repository)
    )
}

/// Writes the output of `init --print FORM` to a file of the module.
pub(crate) fn print(repository: &Repository, module: usize, form: &str, file: &str) -> String {
    let directory = repository.modules[module].directory();
    let variable = variable(repository);
    // keyhost parses the module's files, so the output is moved into the module only after keyhost
    // has finished.
    format!(
        "cd {directory} && {variable}keyhost init --print {form} >$SANDBOX/printed && mv $SANDBOX/printed {file}"
    )
}

/// Prints a state's revision without `keyhost exec`, using only the module's committed `encryption`
/// block. A separate data directory keeps this check from initializing the module.
pub(crate) fn read_with_block(repository: &Repository, id: StateId) -> String {
    let directory = repository.modules[id.module].directory();
    format!(
        "cd {directory} && export {}TF_WORKSPACE={} TF_DATA_DIR=$SANDBOX/data-{}-{} && \
         {{ test -d $TF_DATA_DIR || tofu {} >&2; }} && tofu output -raw revision",
        variable(repository),
        WORKSPACES[id.workspace],
        id.module,
        id.environment,
        init_arguments(repository, id),
    )
}

fn init_arguments(repository: &Repository, id: StateId) -> String {
    let file = files::backend_file(id.environment);
    if repository.modules[id.module].has_backend_file(id.environment) {
        format!("init -reconfigure -backend-config={file}")
    } else {
        "init".to_owned()
    }
}

/// The commands of an apply, in order.
pub(crate) fn apply(model: &Model, launch: &Launch) -> Vec<String> {
    let repository = &model.repository;
    let mut commands = preparations(repository, launch);
    let mut variables = format!(
        "{}TF_VAR_revision={} ",
        download(launch.download),
        model.applies
    );
    let workspace = if launch.sets_workspace {
        format!("TF_WORKSPACE={} ", WORKSPACES[launch.state.workspace])
    } else {
        String::new()
    };
    let mut apply = apply_command(repository, launch);
    if launch.start == Start::Script {
        // The whole script runs under one `exec`, so the workspace is set inside the script.
        commands.insert(
            0,
            format!("cd {}", repository.modules[launch.state.module].directory()),
        );
        commands.extend(edit(repository, launch));
        commands.push(format!("{workspace}{apply}"));
        let script = format!("sh -c {}", shell_word(&commands.join(" && ")));
        return vec![wrap(repository, launch, &variables, &script)];
    }
    if let Some(edit) = edit(repository, launch) {
        apply = format!("sh -c {}", shell_word(&format!("{edit} && {apply}")));
    }
    for command in &mut commands {
        *command = wrap(repository, launch, "", command);
    }
    variables += &workspace;
    if launch.names_root_config {
        variables += "KEYHOST_CONFIG=$CHECKOUT/keyhost.hcl ";
    }
    commands.push(wrap(repository, launch, &variables, &apply));
    commands
}

fn tofu(repository: &Repository, launch: &Launch) -> String {
    let directory = repository.modules[launch.state.module].directory();
    match launch.start {
        Start::FromRoot => format!("tofu -chdir={directory}"),
        _ => "tofu".to_owned(),
    }
}

fn preparations(repository: &Repository, launch: &Launch) -> Vec<String> {
    let tofu = tofu(repository, launch);
    let workspace = WORKSPACES[launch.state.workspace];
    let mut commands = Vec::new();
    if launch.runs_init {
        let mut init = format!("{tofu} {}", init_arguments(repository, launch.state));
        if repository.modules[launch.state.module].depends_on_workspace() {
            init = format!("env TF_WORKSPACE={workspace} {init}");
        }
        commands.push(init);
    }
    if launch.runs_select {
        commands.push(format!("{tofu} workspace select -or-create {workspace}"));
    }
    commands
}

fn apply_command(repository: &Repository, launch: &Launch) -> String {
    let module = &repository.modules[launch.state.module];
    if !module.is_terragrunt() {
        return format!("{} apply -auto-approve", tofu(repository, launch));
    }
    let mut command = "terragrunt run".to_owned();
    if launch.all || module.kind == Kind::Stack {
        command += " --all";
    }
    if launch.all {
        command += " --working-dir live";
    } else if launch.start == Start::FromRoot {
        command += &format!(" --working-dir {}", module.directory());
    }
    command + " -- apply -auto-approve"
}

fn edit(repository: &Repository, launch: &Launch) -> Option<String> {
    let path = files::config_path(repository.zone_of(launch.state.module));
    let edit = match launch.edit? {
        Edit::Touch => touch(repository),
        Edit::Change => format!("cp $SANDBOX/{EDITED} $CHECKOUT/{}", path.display()),
    };
    // File timestamps are coarse. Without the sleep, the edit could seem older than the start of
    // `exec`.
    Some(format!("sleep 0.05 && {edit}"))
}

pub(crate) fn touch(repository: &Repository) -> String {
    let path = |zone| format!(" $CHECKOUT/{}", files::config_path(zone).display());
    format!("touch{}", repository.zones().map(path).collect::<String>())
}

/// Returns a command line that runs `command` from the directory, and under the `exec` processes,
/// that `launch` specifies.
fn wrap(repository: &Repository, launch: &Launch, variables: &str, command: &str) -> String {
    let directory = repository.modules[launch.state.module].directory();
    let zone = repository.zone_of(launch.state.module);
    if launch.plain {
        return format!(
            "cd {directory} && {variables}{}{command}",
            variable(repository)
        );
    }
    let in_root = keyhost(repository, &[ROOT, zone]);
    let in_module = if launch.names_root_config {
        in_root.clone()
    } else {
        keyhost(repository, &[zone])
    };
    let nested = |inner: &str| {
        let script = shell_word(&format!("cd {directory} && {inner} exec -- {command}"));
        format!("{variables}{in_root} exec -- sh -c {script}")
    };
    match launch.start {
        Start::InModule => format!("cd {directory} && {variables}{in_module} exec -- {command}"),
        Start::FromRoot | Start::Script => format!("{variables}{in_root} exec -- {command}"),
        Start::Nested => nested(&in_module),
        Start::NestedInheriting => nested("keyhost"),
    }
}
