//! `keyhost credentials migrate`.

use keyhost::credentials::Credentials;
use keyhost_config::reference::Address;

use crate::error::{CommandEnded, exit_code};
use crate::stderr;

pub(super) fn run(
    credentials: &Credentials<'_>,
    from: &str,
    key: Option<&Address>,
) -> anyhow::Result<()> {
    let results = credentials.migrate(from, key)?;
    if results.is_empty() {
        stderr::note("no tokens to migrate; if the old helper had another name, pass --from NAME");
    }
    let mut outcome = Ok(());
    for (host, result) in results {
        match result {
            Ok(true) => stderr::note(&format!("{host}: migrated")),
            Ok(false) => stderr::note(&format!("{host}: kept the newer token")),
            Err(error) => {
                let error = error.into();
                stderr::error(&error);
                outcome = Err(CommandEnded(exit_code(&error)).into());
            }
        }
    }
    outcome
}
