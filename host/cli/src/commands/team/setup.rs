//! `keyhost team init` and `keyhost team convert`.
//!
//! The key file is written before the configuration that needs it. After an interruption, the same
//! command keeps that file and does the rest.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use keyhost::team::{NewMember, Setup, TeamKey, consequences};
use keyhost::tofu::{find_root_modules, guard::own_method};
use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::outline::Outline;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_config::target::TargetName;

use super::{changes, members, providers, rekey_command};
use crate::cli::Global;
use crate::cli::team::{Team, TeamInit};
use crate::commands::init::{guard, invocation, next_steps, own_config, quoted};
use crate::files::{self, Access};

const TEMPLATE: &str = include_str!("../init/team.hcl");
const AGE_TEMPLATE: &str = include_str!("../init/people.hcl");

pub(super) fn init(global: &Global, team: &Team, command: &TeamInit) -> anyhow::Result<()> {
    let (members, recovery) = (members(&command.members)?, members(&command.recovery)?);
    let (own, nearest) = (own_config(global), global.config_path());
    let config = nearest
        .exists()
        .then(|| global.load_config_without_state())
        .transpose()?;
    let providers = config.as_ref().map(|config| providers(global, config));
    if let Some(providers) = providers.as_ref().filter(|it| TeamKey::is_configured(it)) {
        let key = TeamKey::find(providers, team.key.as_ref())?;
        // A subdirectory gets its own key, unless the inherited one has lost its file.
        if own.exists() || !key.path().exists() {
            let is_new = !key.path().exists();
            let mut report = create(&key, &members, &recovery)?;
            if own.exists() {
                report += &guard::install_chosen(&own, &command.guards)?;
            }
            if is_new && !key.varies() {
                report += &format!(
                    "\nIf states use a key file that is lost, move them with a former member's private key:\n  {} rekey --recovery-identity FILE\n",
                    global.keyhost()
                );
            }
            return files::print(report);
        }
    }
    let (name, keyhost) = (files::shown(&own), invocation(global, &own));
    let mut report = match providers.as_ref().filter(|_| own.exists()) {
        Some(_)
            if config
                .as_ref()
                .is_some_and(|it| it.has_target(&TargetName::State)) =>
        {
            bail!(
                "{name} already has a key\nhelp: run `{} team convert`",
                global.keyhost()
            )
        }
        Some(providers) => {
            let file = Editable::read(&own)?;
            let text = Setup::new(providers, &file.text, &key_file(&own))?.text;
            let report = create_for(global, &own, &text, &members, &recovery)?;
            file.replace(&text)?;
            report + &format!("added the team key to {name}: commit it\n")
        }
        None => {
            Editable::check(&own)?;
            ensure!(
                global.named_config().is_some() || !own.with_extension("json").exists(),
                "keyhost.json already exists\nhelp: pass `--config keyhost.json` to use it"
            );
            let text = TEMPLATE.replace("FILE", &key_file(&own));
            let report = create_for(global, &own, &text, &members, &recovery)?;
            files::create(&own, text.as_bytes(), 0o644)?;
            report + &format!("wrote {name}: commit it\n")
        }
    };
    if config.is_some() && nearest != own && !files::are_one(&nearest, &own) && !nearest.is_dir() {
        report += &format!(
            "it overrides {} in this directory; move existing states with `keyhost rekey --migrate-from parent`\n",
            files::shown(&nearest)
        );
    }
    report += &guard::install_chosen(&own, &command.guards)?;
    files::print(report + &next_steps(&own, &keyhost))
}

pub(super) fn convert(global: &Global, arguments: &[PathBuf]) -> anyhow::Result<()> {
    let (config, path) = (global.load_config_without_state()?, global.config_path());
    let (providers, name, keyhost) = (
        providers(global, &config),
        files::shown(&path),
        global.keyhost(),
    );
    ensure!(
        !TeamKey::is_configured(&providers),
        "{name} already has a team key\nhelp: to finish a conversion, run `{keyhost} rekey`, then `{keyhost} team retire --remove-fallbacks`"
    );
    ensure!(
        !config.is_overridden(),
        "TF_ENCRYPTION overrides {name}\nhelp: unset it, so that the file's own key is converted"
    );
    let file = Editable::read(&path)?;
    let mut setup = Setup::new(&providers, &file.text, &key_file(&path))?;
    let fallback = setup.fallback.with_context(|| {
        format!("{name} does not encrypt states\nhelp: run `{keyhost} team init`")
    })?;
    setup.members.extend(members(arguments)?);
    ensure!(
        !setup.members.is_empty(),
        "{fallback} has no key provider that could be a member\nhelp: pass the members' public keys"
    );
    let mut report = create_for(global, &path, &setup.text, &setup.members, &[])?;
    let [old, new] = [AGE_TEMPLATE, TEMPLATE].map(|text| text.lines().next().unwrap_or_default());
    file.replace(&setup.text.replacen(old, new, 1))?;
    report += &format!("changed {name}, where {fallback} is now the fallback: commit it\n");
    for module in find_root_modules(files::parent(&path)).unwrap_or_default() {
        if own_method(&Outline::read(&module, &Inputs::default())).is_some() {
            let short = module
                .strip_prefix(".")
                .ok()
                .filter(|it| !it.as_os_str().is_empty());
            report += &format!(
                "the module in {} has its own `encryption` block: regenerate it with `keyhost init --print hcl`\n",
                files::shown(short.unwrap_or(&module))
            );
        }
    }
    report.extend(consequences(&path).iter().map(|note| format!("{note}\n")));
    let rekey = rekey_command(global, &keyhost);
    files::print(format!(
        "{report}
Once that is merged, move the states to the team key:
  {rekey}
Until you then remove the fallback, it still accepts states from outside the team:
  {keyhost} team retire --remove-fallbacks
"
    ))
}

/// The key file's name in HCL. Configurations in one directory must not share a file by accident.
fn key_file(config: &Path) -> String {
    let stem = config.file_stem().unwrap_or_default().to_string_lossy();
    quoted(&format!("{stem}.team"))
}

/// Creates the key file for a configuration that is about to be written to `path`.
fn create_for(
    global: &Global,
    path: &Path,
    text: &str,
    members: &[NewMember],
    recovery: &[NewMember],
) -> anyhow::Result<String> {
    let text = text.trim_start_matches('\u{feff}').to_owned();
    let inputs = Inputs {
        encryption: None,
        ..global.inputs()?
    };
    let (source, directory) = (Source::new(files::shown(path), text), path.parent());
    let config = Config::parse(source, Syntax::Hcl, directory.unwrap_or(path), &inputs)?;
    create(
        &TeamKey::find(&providers(global, &config), None)?,
        members,
        recovery,
    )
}

fn create(
    key: &TeamKey<'_>,
    members: &[NewMember],
    recovery: &[NewMember],
) -> anyhow::Result<String> {
    let (outcome, file) = (key.create(members, recovery)?, files::shown(key.path()));
    let verb = if outcome.changes.is_empty() {
        "kept the existing"
    } else {
        "wrote"
    };
    let ignored = guard::report_ignored(key.path());
    Ok(format!(
        "{}{verb} {file}: commit it\n{ignored}",
        changes(key, &outcome)
    ))
}

/// A configuration file that keyhost can edit.
pub(super) struct Editable<'a> {
    path: &'a Path,
    pub(super) text: String,
}

impl<'a> Editable<'a> {
    fn check(path: &Path) -> anyhow::Result<()> {
        ensure!(
            Syntax::of(path) == Syntax::Hcl
                && !files::is_standard_stream(path)
                && (path.is_file() || path.symlink_metadata().is_err()),
            "keyhost cannot edit {}, because it is not an HCL file\n\
             help: make the change by hand; `keyhost team init` creates the file of a `key_provider \"team\"` block",
            files::name(path)
        );
        Ok(())
    }

    pub(super) fn read(path: &'a Path) -> anyhow::Result<Self> {
        Self::check(path)?;
        let text = String::from_utf8(files::read(path)?.to_vec());
        let text = text.context("the configuration is not UTF-8")?;
        Ok(Self { path, text })
    }

    pub(super) fn replace(&self, text: &str) -> anyhow::Result<()> {
        ensure!(
            *files::read(self.path)? == self.text.as_bytes(),
            "{} changed in the meantime\nhelp: run the command again",
            files::shown(self.path)
        );
        files::replace(self.path, text.as_bytes(), Access::Kept(0o644))
    }
}
