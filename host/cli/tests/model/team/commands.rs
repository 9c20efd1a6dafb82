//! The shell commands that a person would type in the root of a checkout.

use keyhost_secrets::message::shell_word;

use super::case::{
    Change, Kind, Name, OUTSIDER, PROVIDER, Repository, Start, is_passphrase, listed_name,
};
use super::files::{self, KEY_FILE};
use super::key_file::{Names, Version};
use super::model::{Model, StateId};
use super::plan::{Launch, Verb};
use crate::case::WORKSPACES;

pub(crate) const GIT: &str = "git -c user.name=test -c user.email=test@example.com";
const PLAN: &str = "$SANDBOX/saved.tfplan";

/// Runs a command with only a person's private key, or only a passphrase.
pub(crate) fn as_person(person: Name, command: &str) -> String {
    if is_passphrase(person) {
        return as_person(OUTSIDER, &with_passphrase(Some(person), command));
    }
    format!("export KEYHOST_AGE_IDENTITY_FILE=$SANDBOX/identities/{person}; {command}")
}

pub(crate) fn with_passphrase(passphrase: Option<Name>, command: &str) -> String {
    match passphrase.map(files::passphrase) {
        Some(text) => format!("export KEYHOST_VAR_ci={text}; {command}"),
        None => command.to_owned(),
    }
}

/// A script that stops at the first step that fails. Each key file can have another passphrase, so
/// keyhost gets the one for its working directory.
pub(crate) fn script(model: &Model, checkout: usize, steps: &[&str]) -> String {
    let mut cases = String::new();
    for (directory, file) in model.repository.teams().iter().zip(model.files(checkout)) {
        let path = format!("$CHECKOUT/{directory}");
        let export = with_passphrase(file.passphrase(), ":");
        cases += &format!("{}) {export};; ", path.trim_end_matches("/."));
    }
    format!(
        "set -e; keyhost() (case $PWD in {cases}esac; command keyhost \"$@\")\n{}",
        steps.join("\n")
    )
}

/// The path of the test's copy of a key file version.
pub(crate) fn archived(version: Version) -> String {
    format!("$SANDBOX/versions/{version}")
}

fn public_key(name: Name) -> String {
    format!("$SANDBOX/identities/{name}.pub")
}

pub(crate) fn team(repository: &Repository, team: usize, arguments: &str) -> String {
    format!(
        "cd {} && keyhost team {arguments}",
        repository.teams()[team]
    )
}

pub(crate) fn init_arguments(members: &Names) -> String {
    let keys: Vec<_> = members.iter().copied().map(public_key).collect();
    format!("init {}", keys.join(" "))
}

pub(crate) fn change_arguments(change: Change) -> String {
    match change {
        Change::Rotate => "rotate".to_owned(),
        Change::Add(name) => format!("add {}", public_key(name)),
        Change::AddRecovery(name) => format!("add --recovery {}", public_key(name)),
        Change::SetPassphrase(_) => format!("add {PROVIDER}"),
        Change::Remove(name) => {
            format!("remove --revoked --allow-no-recovery {}", listed_name(name))
        }
    }
}

/// Returns the command that writes the module's guard file or its committed `encryption` block,
/// and initializes the module. A Terragrunt unit is initialized only to list its location.
pub(crate) fn prepare_module(repository: &Repository, module: usize) -> String {
    let directory = repository.directory(module);
    let (form, file) = match repository.modules[module].kind {
        Kind::Guard => ("guard", "keyhost_override.tf"),
        Kind::Block => ("hcl", "encryption.tf"),
        Kind::Unit => {
            return format!(
                "cd {directory} && keyhost exec -- terragrunt run -- init && keyhost init && \
                 rm -r .terragrunt-cache"
            );
        }
    };
    // keyhost parses the module's files, so the output is moved into the module only after keyhost
    // has finished.
    format!(
        "cd {directory} && keyhost init --print {form} >$SANDBOX/printed && \
         mv $SANDBOX/printed {file} && keyhost exec -- tofu init"
    )
}

/// A command that prints a state's revision without `keyhost exec`, so that `tofu` decrypts it with
/// the module's committed `encryption` block.
pub(crate) fn read_with_block(repository: &Repository, id: StateId) -> String {
    let directory = repository.directory(id.module);
    let workspace = WORKSPACES[id.workspace];
    format!("cd {directory} && TF_WORKSPACE={workspace} tofu output -raw revision")
}

pub(crate) fn tofu(model: &Model, launch: &Launch) -> String {
    let mut variables = Vec::new();
    if launch.verb != Verb::ApplyPlan {
        variables.push(format!("TF_VAR_revision={}", model.time));
    }
    if launch.state.workspace != 0 {
        variables.push(format!(
            "TF_WORKSPACE={}",
            WORKSPACES[launch.state.workspace]
        ));
    }
    let command = launch_command(model, launch);
    if variables.is_empty() {
        command
    } else {
        format!("export {}; {command}", variables.join(" "))
    }
}

/// Returns a command line that runs `tofu` or Terragrunt. `launch` specifies the starting directory
/// and the enclosing `keyhost exec` processes.
fn launch_command(model: &Model, launch: &Launch) -> String {
    let directory = model.repository.directory(launch.state.module);
    let joined = |prefix: &str| {
        let commands = invocations(&model.repository, launch).into_iter();
        let commands: Vec<_> = commands
            .map(|command| format!("{prefix}{command}"))
            .collect();
        commands.join(" && ")
    };
    let plain = joined("");
    let wrapped = joined("keyhost exec -- ");
    let script = |script: String| format!("keyhost exec -- sh -c {}", shell_word(&script));
    match launch.start {
        Start::InModule => format!("cd {directory} && {wrapped}"),
        Start::FromRoot => wrapped,
        Start::Script => script(format!("cd {directory} && {plain}")),
        Start::Nested => script(format!("cd {directory} && {wrapped}")),
        Start::Plain => format!("cd {directory} && {plain}"),
        Start::Outdated => {
            let outdated = archived(launch.outdated.expect("the planner chose a version"));
            // File timestamps are coarse. Without the sleep, the update could seem older than the
            // start of `exec`.
            let update = format!("sleep 0.05 && git checkout -q ../{KEY_FILE} && {plain}");
            format!(
                "cd {directory} && cp {outdated} ../{KEY_FILE} && {}",
                script(update)
            )
        }
    }
}

fn invocations(repository: &Repository, launch: &Launch) -> Vec<String> {
    let directory = repository.directory(launch.state.module);
    let program = match (repository.modules[launch.state.module].kind, launch.start) {
        (Kind::Unit, Start::FromRoot) => format!("terragrunt run --working-dir {directory} --"),
        (Kind::Unit, _) => "terragrunt run --".to_owned(),
        (_, Start::FromRoot) => format!("tofu -chdir={directory}"),
        _ => "tofu".to_owned(),
    };
    let command = match launch.verb {
        Verb::Apply => format!("{program} apply -auto-approve"),
        Verb::SavePlan => format!("{program} plan -out={PLAN}"),
        Verb::ApplyPlan => format!("{program} apply {PLAN}"),
    };
    let init = launch.runs_init.then(|| format!("{program} init"));
    init.into_iter().chain([command]).collect()
}
