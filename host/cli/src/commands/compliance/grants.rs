//! Converts between command-line flags and the grants of a component under test.

use keyhost_compliance::runner::Options;
use keyhost_policy::grants::Grants;
use keyhost_policy::host_name::HostName;

use crate::cli::Compliance;

/// Every component gets temporary storage, and can reach only the mock.
pub(super) fn from_flags(command: &Compliance) -> anyhow::Result<Grants> {
    let has = |wanted: &str| command.grant.iter().any(|name| name == wanted);
    Ok(Grants {
        secrets: has("secrets"),
        choose_keys: has("choose_keys"),
        storage: true,
        network: match &command.mock {
            Some(mock) => vec![mock.address().to_string().parse::<HostName>()?.to_string()],
            None if has("network") => Grants::to_look_at().network,
            None => Vec::new(),
        },
    })
}

/// The flags that a check needs in order to give the same result again.
pub(super) fn rerun_flags(command: &Compliance) -> Vec<String> {
    let mut flags = Vec::new();
    let mut add =
        |name: &str, value: &dyn ToString| flags.extend([name.to_owned(), value.to_string()]);
    for grant in &command.grant {
        add("--grant", grant);
    }
    if let Some(mock) = &command.mock {
        add("--mock", mock);
    }
    let defaults = Options::default();
    if command.seed != defaults.seed {
        add("--seed", &command.seed);
    }
    if command.memory != defaults.memory {
        add("--memory", &command.memory);
    }
    flags
}
