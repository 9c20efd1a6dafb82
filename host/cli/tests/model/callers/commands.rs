//! The shell commands that a user would type in the root of the checkout.

use std::path::Path;

use keyhost_config::lookup::relative_to;
use keyhost_secrets::message::shell_word;

use super::case::{Caller, LIBRARY, Repository, Route, Source, Tree, ZONES};
use super::files::VARIABLES;
use super::launch::{Launch, Verb};
use super::model::{self, DEFAULT, Model};
use super::spelling::{Command, Spelled};
use crate::team::commands::GIT;

/// The unencrypted state that commands import, relative to `$SANDBOX`.
pub(crate) const IMPORTED: &str = "imported.tfstate";
pub(crate) const PLAN: &str = "saved.tfplan";
const LOCK_TIMEOUT: &str = "lock-timeout=5s";

pub(crate) fn create_team(zone: usize) -> String {
    let members = model::readers(zone, DEFAULT).into_iter();
    let keys = members.map(|name| format!(" $SANDBOX/identities/{name}.pub"));
    let keys: String = keys.collect();
    format!("cd {} && keyhost team init --no-guard{keys}", ZONES[zone])
}

pub(crate) fn create_repositories(tree: Tree) -> Option<String> {
    let library = ZONES[LIBRARY];
    let commit = format!("git add --all && {GIT} commit -q -m Create");
    let inner = format!("(cd {library} && git init -q && {commit})");
    let before_commit = match tree {
        Tree::WithoutGit => return None,
        Tree::Git => "true".to_owned(),
        Tree::Submodule => {
            format!("{inner} && git submodule -q add ./{library} && git submodule absorbgitdirs")
        }
        Tree::NestedRepository => format!("{inner} && echo /{library} >>.gitignore"),
    };
    Some(format!("git init -q && {before_commit} && {commit}"))
}

pub(crate) fn omit_configuration(zone: usize) -> String {
    let path = format!("/{}/keyhost.hcl", ZONES[zone]).replace("/./", "/");
    format!("git sparse-checkout set --no-cone '/*' '!{path}'")
}

pub(crate) fn status(repository: &Repository, module: usize, caller: &Caller) -> String {
    let (_, start) = repository.start(module, caller.start);
    let directory = path(&start, &repository.modules[module].directory());
    let (variables, keyhost) = (environment(caller), keyhost(caller, &start));
    format!("cd {start} && {variables}{keyhost} status --check {directory}")
}

/// The command line of a launch, as `caller` starts it.
pub(crate) fn tofu(model: &Model, launch: &Launch, caller: &Caller) -> String {
    let (repository, id) = (&model.repository, launch.state);
    let module = &repository.modules[id.module];
    let (_, start) = repository.start(id.module, caller.start);
    let directory = path(&start, &module.directory());
    let spelled = spell(launch, caller);
    let variables = spelled.variables.iter();
    let variables = variables.map(|(name, words)| format!("{name}=\"{}\" ", words.join(" ")));
    let mut own: String = variables.collect();
    if launch.verb == Verb::Apply && id != model.current(id.module) {
        own += &format!("TF_WORKSPACE={} ", id.place);
    }
    let (given, mut keyhost) = (environment(caller), keyhost(caller, &start));
    let arguments = spelled.arguments.join(" ");
    let script = |prefix: &str| {
        let script = shell_word(&format!("cd {directory} && {own}{prefix}tofu {arguments}"));
        format!("{given}{keyhost} exec -- sh -c {script}")
    };
    let command = match caller.route {
        Route::Direct | Route::Named => {
            if caller.route == Route::Named {
                let config = format!("{}/keyhost.hcl", ZONES[repository.nearest(module.zone).0]);
                keyhost += &format!(" --config {}", path(&start, &config));
            }
            let chdir = (directory != ".").then(|| format!("-chdir={directory} "));
            let chdir = chdir.unwrap_or_default();
            format!("{given}{own}{keyhost} exec -- tofu {chdir}{arguments}")
        }
        Route::Script => script(""),
        Route::Nested => script("keyhost exec -- "),
        Route::Exported => format!(
            "TF_ENCRYPTION=$({given}keyhost init --print env) && export TF_ENCRYPTION && \
             cd {directory} && {given}{own}tofu {arguments}"
        ),
    };
    format!("cd {start} && {command}")
}

pub(crate) fn spell(launch: &Launch, caller: &Caller) -> Spelled {
    let (place, imported) = (launch.state.place, format!("$SANDBOX/{IMPORTED}"));
    let revision = format!("var=revision={}", launch.revision);
    let (backend, out, state) = (
        format!("backend-config={place}.tfbackend"),
        format!("out={PLAN}"),
        format!("state={imported}"),
    );
    let (subcommand, options, operand): (&[&str], &[&str], _) = match launch.verb {
        Verb::Apply => (&["apply"], &["auto-approve", &revision], None),
        Verb::SavePlan => (&["plan"], &[&out, &revision], None),
        Verb::ApplyPlan => (&["apply"], &[], Some(PLAN)),
        Verb::Output | Verb::OutputOf(_) => (&["output"], &["json"], None),
        Verb::Push => (&["state", "push"], &["force"], Some(imported.as_str())),
        Verb::Forget => (&["state", "rm"], &[], Some("terraform_data.main")),
        Verb::Init => (&["init"], &["reconfigure", &backend], None),
        Verb::Migrate(_) => (&["init"], &["force-copy", &backend], None),
        Verb::NewWorkspace => (&["workspace", "new"], &[&state], Some(place)),
        Verb::SelectWorkspace => (&["workspace", "select"], &["or-create"], Some(place)),
        Verb::DeleteWorkspace => (&["workspace", "delete"], &["force"], Some(place)),
    };
    let padding: &[&str] = match launch.verb {
        // As a word of its own, this value could be mistaken for a saved plan or a workspace.
        Verb::Apply | Verb::SelectWorkspace => &["var-file=empty.tfvars"],
        Verb::Output | Verb::OutputOf(_) => &[],
        _ => &[LOCK_TIMEOUT],
    };
    caller.spelling.spell(&Command {
        subcommand,
        options: options.iter().map(|it| (*it).to_owned()).collect(),
        padding,
        operand: operand.map(str::to_owned),
    })
}

fn environment(caller: &Caller) -> String {
    let assignment = |source: &Source| match source {
        Source::TofuEnvironment => format!("TF_VAR_env={} ", source.value()),
        Source::Environment => format!("KEYHOST_VAR_env={} ", source.value()),
        Source::File | Source::Flag => String::new(),
    };
    caller.sources.iter().map(assignment).collect()
}

fn keyhost(caller: &Caller, start: &str) -> String {
    let option = |source: &Source| match source {
        Source::File => format!(" --var-file {}", path(start, VARIABLES)),
        Source::Flag => format!(" --var env={}", source.value()),
        Source::TofuEnvironment | Source::Environment => String::new(),
    };
    // `--var` comes first, so that it cannot win by its position as it would in `tofu`.
    let options: String = caller.sources.iter().rev().map(option).collect();
    format!("keyhost{options}")
}

/// The relative path between two paths of the checkout.
fn path(from: &str, to: &str) -> String {
    let root = Path::new("/");
    let path = relative_to(&root.join(from), &root.join(to));
    match path.as_os_str().is_empty() {
        true => ".".to_owned(),
        false => path.display().to_string(),
    }
}
