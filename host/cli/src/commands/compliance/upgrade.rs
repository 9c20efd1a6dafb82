//! Loads two releases of a key provider for the upgrade check.

use std::path::{Path, PathBuf};

use keyhost_compliance::check::Outcome;
use keyhost_compliance::mock::Mock;
use keyhost_compliance::runner::Options;
use keyhost_compliance::upgrade;
use keyhost_sandbox::engine::Engine;

use super::subject::{self, HostedComponent};
use super::{LoadedCases, cases, grants, sanitize};
use crate::cli::{Compliance, Global};

/// Checks that `new` reads the metadata of `old`. Each argument holds the paths of a component and
/// of its case file.
///
/// Both components run with test secrets, and can reach only `mock`.
pub(crate) fn check(
    global: &Global,
    old: (&Path, Option<PathBuf>),
    new: (&Path, Option<PathBuf>),
    mock: Option<&Mock>,
) -> anyhow::Result<Outcome> {
    let mut flags = Compliance::with_defaults(new.0)?;
    flags.grant = ["secrets", "choose_keys", "network"]
        .map(str::to_owned)
        .into();
    flags.mock = mock.cloned();
    let (engine, granted) = (Engine::new()?, grants::from_flags(&flags)?);
    let load = |(path, file): (&Path, Option<PathBuf>)| -> Result<(HostedComponent, Option<LoadedCases>), String> {
        let loaded = file.map(|file| cases(&file, mock)).transpose()?;
        let subject = subject::load(&engine, &global.cache(), path, granted.clone(), None);
        let subject = subject.map_err(|refused| grants::explain(&refused))?;
        let exchanges = loaded.as_ref().map_or(&[][..], |loaded| &loaded.file.exchanges);
        Ok((subject.with_exchanges(exchanges), loaded))
    };
    let mut outcome = match (load(old), load(new)) {
        (Ok((old, old_cases)), Ok((new, new_cases))) => upgrade::check(
            (&old, old_cases.as_ref().map(|loaded| &loaded.file.cases)),
            (&new, new_cases.as_ref().map(|loaded| &loaded.file.cases)),
            Options::default(),
        ),
        (Err(reason), _) | (_, Err(reason)) => Outcome::Skipped(reason),
    };
    sanitize(&mut outcome);
    Ok(outcome)
}
