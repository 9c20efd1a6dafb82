//! `keyhost team`.

mod editable;
mod list;
mod retire;
mod setup;

use std::path::{Path, PathBuf};

use keyhost::team::{MAXIMUM_SIZE, NewMember, Outcome, Retirement, TeamKey, Who};
use keyhost::{KeyProviders, unit};
use keyhost_config::Config;
use keyhost_config::lookup::{FILE_NAME, relative};
use keyhost_config::reference::Address;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{message, shell_word};
use zeroize::Zeroizing;

use super::advice::command_prefix;
use crate::cli::Global;
use crate::cli::team::{Revoked, Team, TeamAdd, TeamCommand};
use crate::error::{self, UsageError};
use crate::global::Search;
use crate::{files, stderr};

pub(super) const PROVIDER: &str = "key_provider.team";

pub(crate) fn run(global: &Global, team: &Team) -> anyhow::Result<()> {
    if global.recovery_identity.is_some() {
        let message = message!(
            "a recovery key cannot unlock a team key",
            help = "after losing the key file, run `keyhost team init`, then `keyhost rekey --recovery-identity FILE`"
        );
        return Err(UsageError::new(message).into());
    }
    let provider = team
        .key
        .as_ref()
        .map_or(PROVIDER.to_owned(), Address::to_string);
    let global = &global.searching(Search::Provider(provider));
    let edit = |change: &dyn Fn(&TeamKey<'_>) -> keyhost::Result<Outcome>| {
        with_key(global, team, |key| report(global, team, key, &change(key)?))
    };
    match &team.command {
        TeamCommand::Init(command) => setup::init(global, team, command),
        TeamCommand::Convert { members } => setup::convert(global, members),
        TeamCommand::Add(command) => {
            let members = named_members(command)?;
            match command.recovery {
                true => edit(&|key| key.add_recovery(&members)),
                false => edit(&|key| key.add(&members)),
            }
        }
        TeamCommand::Remove { names, revoked } => {
            let names = Vec::from_iter(identify(names)?.iter().map(Who::word));
            with_key(global, team, |key| {
                let outcome = key.remove(&names, &|shared| confirm(revoked, shared))?;
                report(global, team, key, &outcome)?;
                report_remaining_access(global, key, &names)
            })
        }
        TeamCommand::Rotate => edit(&|key| key.rotate()),
        TeamCommand::Merge { other, revoked } => {
            let other = other.as_deref().map(Version::read).transpose()?;
            let other = other.as_ref().map(Version::parts);
            edit(&|key| key.merge(other, &|shared| confirm(revoked, shared)))
        }
        TeamCommand::Retire(command) => {
            with_key(global, team, |key| retire::run(global, key, command))
        }
        TeamCommand::List { format } => {
            with_key(global, team, |key| list::run(global, key, *format))
        }
        TeamCommand::Verify { base } => {
            let base = base.as_deref().map(Version::read).transpose()?;
            with_key(global, team, |key| verify(key, base.as_ref()))
        }
    }
}

fn with_key(
    global: &Global,
    team: &Team,
    work: impl FnOnce(&TeamKey<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let config = global.load_config_without_state()?;
    let providers = providers(global, &config);
    error::text::set_command_prefix(global.keyhost());
    let key = TeamKey::find(&providers, team.key.as_ref())?;
    error::text::set_command_prefix(command_prefix(global, &key));
    work(&match team.command {
        TeamCommand::List { .. } | TeamCommand::Verify { .. } | TeamCommand::Retire(_) => key,
        _ => key.with_other_users(&global.config_path(), global.inputs()?, &global.workspace()),
    })
}

/// Key providers that bypass the agent, because an enclosing `exec` never reveals a team's secret.
fn providers<'a>(global: &Global, config: &'a Config) -> KeyProviders<'a> {
    global.key_providers(config).with_agent(None)
}

/// Another version of the key file: its contents, and its name for messages.
struct Version(Zeroizing<Vec<u8>>, String);

impl Version {
    fn read(path: &Path) -> anyhow::Result<Self> {
        Ok(Self(
            files::read_up_to(path, MAXIMUM_SIZE)?,
            files::name(path),
        ))
    }

    fn parts(&self) -> (&[u8], &str) {
        (&self.0, &self.1)
    }
}

fn verify(key: &TeamKey<'_>, base: Option<&Version>) -> anyhow::Result<()> {
    let changes = key.verify(base.map(Version::parts))?;
    let file = files::shown(key.path());
    let mut text = match base {
        None => format!("{file} is authentic\n"),
        Some(_) if changes.is_empty() => format!("{file} is authentic, and has no changes\n"),
        Some(_) => format!("{file} is authentic, and has these changes:\n"),
    };
    text.extend(changes.iter().map(|change| format!("  {change}\n")));
    files::print(text)
}

/// Prints the changes and the next steps.
fn report(
    global: &Global,
    team: &Team,
    key: &TeamKey<'_>,
    outcome: &Outcome,
) -> anyhow::Result<()> {
    let file = files::shown(key.path());
    if outcome.changes.is_empty() {
        return files::print(format!("{file} already has these keys; nothing changed\n"));
    }
    let keyhost = command_prefix(global, key);
    let mut next = match outcome.needs_rekey {
        false if outcome.retires_states => format!("Commit {file}.\n"),
        false => format!("Commit {file}. No state has to change.\n"),
        true => format!(
            "Commit {file}. Once that is merged, move the states to the new generation:
  {}
Then stop accepting the earlier ones:
  {keyhost} team retire{}
",
            rekey_command(global, Some(key), &keyhost),
            (team.key.as_ref().map(|it| format!(" --key {it}"))).unwrap_or_default()
        ),
    };
    if outcome.retires_states {
        next += &format!(
            "A state that still uses a retired generation is refused, because a former member could have
forged it. Review such a state, then move it, naming only its module:
  {keyhost} rekey --allow-retired DIRECTORY
"
        );
    }
    let others = match key.varies() {
        true => {
            "the configuration has key files for other workspaces or variables, which did not change\n"
        }
        false => "",
    };
    files::print(format!("{}{others}\n{next}", changes(key, outcome)))
}

fn report_remaining_access(
    global: &Global,
    key: &TeamKey<'_>,
    names: &[String],
) -> anyhow::Result<()> {
    let mut check = format!("{} status --check", command_prefix(global, key));
    check.extend(
        names
            .iter()
            .map(|it| format!(" --without {}", shell_word(it))),
    );
    let top = Retirement::repository(&global.config_path(), true);
    if global.named_config().is_none() && top != Path::new(".") {
        check += &format!(" {}", files::in_shell(&top));
    }
    files::print(format!(
        "Finally, check that no access is left:\n  {check}\n"
    ))?;
    (key.removed_but_listed_elsewhere().iter()).for_each(stderr::warning);
    Ok(())
}

/// The `rekey` command line that covers the key file's states.
fn rekey_command(global: &Global, key: Option<&TeamKey<'_>>, keyhost: &str) -> String {
    let (config, mut command) = (global.config_path(), format!("{keyhost} rekey"));
    let (directory, is_found) = (files::parent(&config), global.named_config().is_none());
    let users = key
        .into_iter()
        .flat_map(TeamKey::other_users)
        .map(files::parent);
    let top = directory.canonicalize().unwrap_or_default();
    let outside = Vec::from_iter(users.filter(|it| is_found && !it.starts_with(&top)));
    // This user may not be able to decrypt the states that have other keys.
    if let Some(key) = key
        && (key.varies() || !outside.is_empty() || is_found && unit::has_nested_config(directory))
    {
        command += &format!(" --key-file {}", files::in_shell(key.path()));
    }
    if is_found && directory != Path::new(".") || !outside.is_empty() {
        command += &format!(" {}", files::in_shell(directory));
    }
    for other in outside {
        command += &format!(
            " {}",
            files::in_shell(files::parent(&relative(&other.join(FILE_NAME))))
        );
    }
    command
}

fn changes(key: &TeamKey<'_>, outcome: &Outcome) -> String {
    files::warn(key.path(), &outcome.warnings);
    let users = key.other_users().map(|it| files::shown(&relative(it)));
    let users =
        users.map(|it| format!("this also applies to {it}, which uses the same key file\n"));
    let lines = outcome.changes.iter().map(|change| format!("{change}\n"));
    lines.chain(users).collect()
}

fn named_members(command: &TeamAdd) -> anyhow::Result<Vec<NewMember>> {
    let members = members(&command.members)?;
    let Some(name) = &command.name else {
        return Ok(members);
    };
    let members = members.into_iter().map(|member| member.named(name));
    Ok(members.collect::<Result<_, _>>()?)
}

/// Converts arguments to members. Each is a file of public keys, a public key or the address of a
/// key provider.
fn members(arguments: &[PathBuf]) -> anyhow::Result<Vec<NewMember>> {
    let mut members = Vec::new();
    for path in arguments {
        // An existing file takes precedence over a key or an address.
        let text = path.to_str().filter(|_| !path.exists()).unwrap_or_default();
        if text.starts_with("key_provider.") {
            let address = Address::parse(PluginKind::KeyProvider, text);
            let address = address.map_err(|error| UsageError::new(error.to_string()))?;
            members.push(NewMember::provider(address));
        } else if is_key(text) {
            members.push(NewMember::key(text)?);
        } else {
            let bytes = files::read_up_to(path, MAXIMUM_SIZE);
            members.extend(NewMember::keys(&bytes?, path)?);
        }
    }
    Ok(members)
}

fn is_key(text: &str) -> bool {
    text.contains(" AAAA") || text.starts_with("age1") && !text.contains('.')
}

/// Tells public keys and `.pub` files from names.
pub(super) fn identify(arguments: &[String]) -> anyhow::Result<Vec<Who>> {
    let mut names = Vec::new();
    for text in arguments {
        let is_file = text.ends_with(".pub") && Path::new(text).is_file();
        match is_file || is_key(text) {
            true => names.extend(
                members(&[text.into()])?
                    .into_iter()
                    .map(|it| Who::Key(it.id())),
            ),
            false => names.push(Who::Name(text.clone())),
        }
    }
    Ok(names)
}

/// Whether the user confirms, with `--revoked` or at a prompt, that the departing members have lost
/// access to the `shared` passphrases and KMS keys.
fn confirm(option: &Revoked, shared: &[String]) -> bool {
    let question = format!(
        "Have those who leave lost access to {}?",
        shared.join(" and ")
    );
    option.revoked || stderr::is_interactive() && stderr::confirm(&question).unwrap_or(false)
}
