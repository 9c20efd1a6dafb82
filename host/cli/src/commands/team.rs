//! `keyhost team`.

mod editable;
mod setup;

use std::path::{Path, PathBuf};

use keyhost::KeyProviders;
use keyhost::team::{
    Access, Cleanup, KeySummary, MAXIMUM_SIZE, NewMember, Outcome, Retirement, Summary, TeamKey,
    Who,
};
use keyhost::tofu::Migration;
use keyhost_config::Config;
use keyhost_config::lookup::relative;
use keyhost_config::reference::Address;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::message::{Message, message, shell_word};
use zeroize::Zeroizing;

use crate::advice::{self, Advice};
use crate::cli::team::{Revoked, Team, TeamAdd, TeamCommand, TeamRetire, search_for};
use crate::cli::{Format, Global};
use crate::error::UsageError;
use crate::{files, modules, stderr};
use editable::Editable;

const COPIED_KEYS: &str = "First replace each remaining key that they could have copied, such as a CI job's or the recovery key.\n";

/// The longest public key that is shown in full, in bytes.
const MAXIMUM_SHOWN_KEY: usize = 80;

pub(crate) fn run(global: &Global, team: &Team) -> anyhow::Result<()> {
    if global.recovery_identity.is_some() {
        let message = message!(
            "a recovery key cannot unlock a team key",
            help = "after losing the key file, run `keyhost team init`, then `keyhost rekey --recovery-identity FILE`"
        );
        return Err(UsageError::new(message).into());
    }

    let global = &global.searching(search_for(team.key.as_ref()));
    let edit = |change: &dyn Fn(&TeamKey<'_>) -> keyhost::Result<Outcome>| {
        with_key(global, team, |key| report(global, key, &change(key)?, ""))
    };

    match &team.command {
        TeamCommand::Init(command) => setup::init(global, team, command),
        TeamCommand::Convert { members } => setup::convert(global, members),
        TeamCommand::Add(command) => {
            let members = named_members(command)?;
            if command.recovery {
                edit(&|key| key.add_recovery(&members))
            } else {
                with_key(global, team, |key| {
                    report(global, key, &key.add(&members)?, "")?;
                    for warning in key.exposed_files()? {
                        stderr::warning(&warning);
                    }
                    Ok(())
                })
            }
        }
        TeamCommand::Remove { names, revoked } => {
            let names: Vec<_> = identify(names)?.iter().map(Who::word).collect();
            with_key(global, team, |key| {
                let outcome = key.remove(&names, &|shared| confirm(revoked, shared))?;
                report(global, key, &outcome, COPIED_KEYS)?;
                suggest_check(global, &names)?;
                for warning in key.removed_but_listed_elsewhere() {
                    stderr::warning(&Message::new(warning));
                }
                Ok(())
            })
        }
        TeamCommand::Rotate => edit(&|key| key.rotate()),
        TeamCommand::Merge { other, revoked, .. } => {
            let other = other.as_deref().map(Version::read).transpose()?;
            let other = other.as_ref().map(Version::parts);
            edit(&|key| key.merge(other, &|shared| confirm(revoked, shared)))
        }
        TeamCommand::Retire(command) => with_key(global, team, |key| retire(global, key, command)),
        TeamCommand::List { format } => with_key(global, team, |key| list(global, key, *format)),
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
    let key = TeamKey::find(&providers, team.key.as_ref())?;

    let key = match team.command {
        TeamCommand::List { .. } | TeamCommand::Verify { .. } | TeamCommand::Retire(_) => key,
        _ => key.with_other_users(&global.config_path(), global.inputs()?, &global.workspace()),
    };
    let key = match &team.command {
        TeamCommand::Add(TeamAdd { classical, .. }) | TeamCommand::Merge { classical, .. } => {
            key.allow_classical(classical.allow_classical)
        }
        _ => key,
    };
    work(&key)
}

/// Key providers that bypass the agent, because an enclosing `exec` never reveals a team's secret.
fn providers<'a>(global: &Global, config: &'a Config) -> KeyProviders<'a> {
    global.key_providers(config).with_agent(None)
}

/// Another version of the key file.
struct Version {
    contents: Zeroizing<Vec<u8>>,
    /// The name in messages.
    name: String,
}

impl Version {
    fn read(path: &Path) -> anyhow::Result<Self> {
        Ok(Self {
            contents: files::read_up_to(path, MAXIMUM_SIZE)?,
            name: files::name(path),
        })
    }

    fn parts(&self) -> (&[u8], &str) {
        (&self.contents, &self.name)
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
    for change in &changes {
        text += &format!("  {change}\n");
    }
    files::print(text)
}

/// Prints the changes and the next steps, which start with `first`.
fn report(
    global: &Global,
    key: &TeamKey<'_>,
    outcome: &Outcome,
    first: &str,
) -> anyhow::Result<()> {
    let file = files::shown(key.path());
    if outcome.changes.is_empty() {
        return files::print(format!("{file} already has these keys; nothing changed\n"));
    }

    let mut next = if outcome.needs_rekey {
        format!(
            "Commit {file}. Once that is merged, move the states to the new generation:
  keyhost rekey
Then stop accepting the earlier ones:
  keyhost team retire
",
        )
    } else if outcome.retires_states {
        format!("Commit {file}.\n")
    } else {
        format!("Commit {file}. No state has to change.\n")
    };
    if outcome.adds_public_key && !outcome.needs_rekey {
        next += "Until the next write or `keyhost rekey`, a new member's key cannot recover a state without the key file.\n";
    }
    if outcome.retires_states {
        next += "A state that still uses a retired generation is refused, because a former member could have
forged it. Review such a state, then move it, naming only its module:
  keyhost rekey --allow-retired DIRECTORY
";
    }

    let others = if key.varies() {
        "the configuration has key files for other workspaces or variables, which did not change\n"
    } else {
        ""
    };
    let next = advice::current()
        .covering(&global.config_path(), Some(key))
        .complete(&next);
    files::print(format!("{}{others}\n{first}{next}", changes(key, outcome)))
}

fn suggest_check(global: &Global, names: &[String]) -> anyhow::Result<()> {
    let mut check = "keyhost status --check".to_owned();
    for name in names {
        check += &format!(" --without {}", shell_word(name));
    }

    let mut advice = advice::current();
    if global.named_config().is_none() {
        let top = Retirement::repository(&global.config_path(), true);
        advice = advice.searching(&Access::directories(&top));
    }

    let check = advice.command(&check);
    files::print(format!(
        "Finally, check that no access is left:\n  {check}\n"
    ))
}

fn changes(key: &TeamKey<'_>, outcome: &Outcome) -> String {
    files::warn(key.path(), &outcome.warnings);

    let mut text = String::new();
    for change in &outcome.changes {
        text += &format!("{change}\n");
    }
    for user in key.other_users() {
        let user = files::shown(&relative(user));
        text += &format!("this also applies to {user}, which uses the same key file\n");
    }
    text
}

fn named_members(command: &TeamAdd) -> anyhow::Result<Vec<NewMember>> {
    let members = members(&command.members)?;
    let Some(name) = &command.name else {
        return Ok(members);
    };
    Ok(members
        .into_iter()
        .map(|member| member.named(name))
        .collect::<Result<_, _>>()?)
}

/// Converts arguments to members. Each is a file of public keys, a public key or the address of a
/// key provider.
fn members(arguments: &[PathBuf]) -> anyhow::Result<Vec<NewMember>> {
    let mut members = Vec::new();
    for path in arguments {
        // An existing file takes precedence over a key or an address.
        let text = if path.exists() {
            ""
        } else {
            path.to_str().unwrap_or_default()
        };

        if text.starts_with("key_provider.") {
            let address = Address::parse(PluginKind::KeyProvider, text)
                .map_err(|error| UsageError::new(error.to_string()))?;
            members.push(NewMember::provider(address));
        } else if let Some(key) = public_key(text) {
            members.push(NewMember::key(key)?);
        } else {
            let bytes = files::read_up_to(path, MAXIMUM_SIZE)?;
            members.extend(NewMember::keys(&bytes, path)?);
        }
    }
    Ok(members)
}

/// The key in an argument, without the label that `age-keygen` or a plugin prints before it.
fn public_key(text: &str) -> Option<&str> {
    let key = ["Public key:", "# public key:", "Recipient:"]
        .iter()
        .find_map(|label| text.trim_start().strip_prefix(label))
        .unwrap_or(text);
    is_key(key).then_some(key)
}

fn is_key(text: &str) -> bool {
    let first_word = text.split_whitespace().next().unwrap_or_default();
    text.contains(" AAAA") || first_word.starts_with("age1") && !first_word.contains('.')
}

/// Tells public keys and `.pub` files from names.
pub(super) fn identify(arguments: &[String]) -> anyhow::Result<Vec<Who>> {
    let mut names = Vec::new();
    for text in arguments {
        let is_file = text.ends_with(".pub") && Path::new(text).is_file();
        if is_file || public_key(text).is_some() {
            for member in members(&[text.into()])? {
                names.push(Who::Key(member.id()));
            }
        } else {
            names.push(Who::Name(text.clone()));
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

fn list(global: &Global, key: &TeamKey<'_>, format: Format) -> anyhow::Result<()> {
    let summary = key.summary()?;
    match format {
        Format::Json => files::print_json(&summary),
        Format::Text => {
            let advice = advice::current().covering(&global.config_path(), Some(key));
            files::print(list_text(&summary, &advice))
        }
    }
}

fn list_text(summary: &Summary, advice: &Advice) -> String {
    let width = summary
        .members
        .iter()
        .chain(&summary.recovery)
        .map(|key| key.name.chars().count())
        .max()
        .unwrap_or(0);

    let mut text = format!("{}\n", summary.file);
    for (label, keys) in [
        ("member", &summary.members),
        ("recovery", &summary.recovery),
    ] {
        for key in keys {
            text += &format!("  {label:10}  {:width$}  {}\n", key.name, details(key));
        }
    }

    let (retired, used): (Vec<_>, Vec<_>) = summary
        .generations
        .iter()
        .partition(|generation| generation.status == "retired");
    for generation in used.iter().rev() {
        text += &format!("  generation  {}, {}", generation.number, generation.status);
        if !generation.removed.is_empty() {
            text += &format!("; removed {}", generation.removed.join(", "));
        }
        text.push('\n');
    }
    match retired.len() {
        0 => {}
        1 => text += "  retired     1 generation\n",
        count => text += &format!("  retired     {count} generations\n"),
    }

    if used.len() > 1 {
        text += &advice.complete(
            "\nEarlier generations are still accepted. Run `keyhost rekey`, then `keyhost team retire`.\n"
        );
    }
    if !summary.verified {
        text += &advice.complete(
            "\nThe file was not unlocked. To authenticate it, run `keyhost team verify`.\n",
        );
    }
    text
}

fn details(key: &KeySummary) -> String {
    match (&key.key, &key.fingerprint) {
        (Some(text), Some(fingerprint)) => {
            match text.split_once(' ') {
                Some((kind, _)) => format!("{kind} {fingerprint}"),
                // Abbreviate the key, because the recipients of age plugins can be very long.
                None if text.len() > MAXIMUM_SHOWN_KEY => format!("{text:.20}... {fingerprint}"),
                None => text.clone(),
            }
        }
        _ => {
            let own = format!("{} ", key.name);
            key.services
                .iter()
                .map(|service| service.strip_prefix(&own).unwrap_or(service))
                .collect::<Vec<_>>()
                .join(", ")
        }
    }
}

fn retire(global: &Global, key: &TeamKey<'_>, command: &TeamRetire) -> anyhow::Result<()> {
    let config = global.config_path();
    let file = files::shown(key.path());
    let directories = examined_directories(global, &config, command)?;

    let removed = key.forgeable_fallbacks()?;
    let is_edited = command.remove_fallbacks && !removed.is_empty();
    let edited = if is_edited {
        Some(Editable::read(&config)?)
    } else {
        None
    };
    let mut retirement = key.retire(is_edited.then_some(&config))?;

    let encryption = global.tofu_encryption()?;
    let mut inventory = modules::inventory(global, encryption, Migration::None)?;
    let entries = inventory.scan(&directories);
    crate::signals::defer_interrupts()?;
    for directory in &directories {
        retirement.require_complete(directory);
    }
    let shared = advice::current().among(entries.len());
    for entry in entries {
        modules::note_skipped(&entry);
        let advice = shared.clone().about(&entry.directory, None);
        let complete = |line: &str| advice.complete(line);
        if let Some(warning) = retirement.examine_with_advice(&mut inventory, entry, complete) {
            stderr::warning(&Message::parse(&warning));
        }
        modules::check_interrupt()?;
    }
    retirement.examine_files(&inventory, &directories);

    let states = modules::count(retirement.check()?);
    let empty = modules::and_empty(retirement.empty_locations());
    files::print(format!("{states} on the current generation{empty}\n"))?;

    let mut changed = Vec::new();
    if let Some(edited) = edited {
        let cleanup = key.remove_fallbacks(&edited.text)?;
        let name = files::shown(&config);
        edited.replace(&cleanup.text)?;
        files::print(advice::current().complete(&describe_retirement(&cleanup, &name)))?;
        changed.push(name);
    }

    let outcome = retirement.finish()?;
    if !outcome.changes.is_empty() {
        changed.push(file.clone());
    }

    let report = if changed.is_empty() {
        format!("{file} accepts no earlier generation; nothing changed\n")
    } else {
        format!(
            "{}\nCommit {}.\n",
            changes(key, &outcome),
            changed.join(" and ")
        )
    };
    files::print(report)
}

/// The directories in which `retire` searches for states.
fn examined_directories(
    global: &Global,
    config: &Path,
    command: &TeamRetire,
) -> anyhow::Result<Vec<PathBuf>> {
    let is_found = global.named_config().is_none();
    if !command.directories.is_empty() {
        if is_found {
            let message = message!(
                "`retire` examines the whole repository, unless --config names the configuration",
                help = "leave out the directories"
            );
            return Err(UsageError::new(message).into());
        }
        return Ok(command.directories.clone());
    }

    let top = Retirement::repository(config, is_found);
    if !Retirement::is_in_repository(&top) {
        stderr::note(&format!(
            "note: outside a Git repository, only the modules below {} are examined",
            files::shown(&top)
        ));
    }
    Ok(vec![top])
}

fn describe_retirement(cleanup: &Cleanup, config: &str) -> String {
    let mut text = format!("removed the fallbacks from {config}\n");
    if !cleanup.deleted.is_empty() {
        text += &format!(
            "removed {}, which old backups still need\n",
            cleanup.deleted.join(" and ")
        );
    }
    if cleanup.affects_remote_states {
        text += "a data source whose state has no team key now needs its own `remote_state_data_source` block\n";
    }

    for file in &cleanup.recipients_files {
        text += &format!("{file} no longer decides who can read: delete it\n");
    }
    for name in &cleanup.other_members {
        text += &format!(
            "{name} is a member, but not one of the old recipients; if that was a removal, run `keyhost team remove {name}`\n"
        );
    }
    text
}
