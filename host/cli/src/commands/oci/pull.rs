//! `keyhost pull`.

use keyhost_config::Config;
use keyhost_config::components::{ComponentConfig, store_directory};
use keyhost_config::source::ConfigError;
use keyhost_oci::{Credentials, ErrorKind, Policy, Store};
use keyhost_policy::limits::Limit;
use keyhost_secrets::message::{Explain, message};
use keyhost_secrets::shown_text;

use super::download_bar;
use crate::cli::Global;
use crate::cli::oci::Pull;
use crate::error::UsageError;
use crate::files;

pub(super) fn run(global: &Global, command: &Pull) -> anyhow::Result<()> {
    if command.components.iter().any(|name| name.contains('/')) {
        let message = message!(
            "`pull` takes the types of configured components",
            help = "use `keyhost add` for a new reference"
        );
        return Err(UsageError::new(message).into());
    }

    let config = global.load_config()?;
    let store = Store::new(store_directory()?);
    let credentials = Credentials::from_environment();

    let mut downloads = Vec::new();
    let mut report = String::new();
    let components = config.chosen_components(&command.components)?;
    for component in &components {
        let name = &component.name;
        let limit = component.limits.get(Limit::ComponentSize);
        let status = match &component.source {
            None if command.components.is_empty() => continue,
            None => "has no source".to_owned(),
            Some(_)
                if component
                    .sha256
                    .is_some_and(|digest| store.contains(digest, limit)) =>
            {
                "already downloaded".to_owned()
            }
            Some(source) => {
                downloads.push(download(&config, component, &credentials)?);
                format!(
                    "downloaded; signer: {}",
                    Policy::describe(source.signer.as_ref())
                )
            }
        };
        report += &format!("{name}: {}\n", shown_text::sanitize(&status));
    }

    // Nothing is stored unless every download succeeded.
    for bytes in &downloads {
        store.insert(bytes)?;
    }

    if report.is_empty() {
        report += "nothing to pull: no component block has a source\n";
    }
    files::print(report)?;

    #[cfg(feature = "compiler")]
    for component in &components {
        // Only a warning, because the download succeeded and another keyhost may run the component.
        if component.source.is_some()
            && let Err(error) = crate::commands::precompile::ensure_cached(global, component)
        {
            crate::stderr::warning(&format!("\"{}\" was not compiled: {error}", component.name));
        }
    }
    Ok(())
}

fn download(
    config: &Config,
    component: &ComponentConfig,
    credentials: &Credentials,
) -> anyhow::Result<Vec<u8>> {
    let name = &component.name;
    let bar = download_bar(name);
    keyhost_oci::pull(component, config.directory(), credentials, bar).map_err(|error| {
        let error = match error.kind() {
            ErrorKind::InvalidInput => ConfigError::from(error.explain()).into(),
            _ => anyhow::Error::from(error),
        };
        error.context(format!(
            "{}: cannot pull \"{name}\"",
            config.place(component)
        ))
    })
}
