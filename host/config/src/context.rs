//! The circumstances in which a configuration is loaded.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use keyhost_secrets::shown_text;
use zeroize::Zeroizing;

use super::read::read;
use super::secret_source::SecretSource;
use super::source::{ConfigError, Source};
use super::watch::WatchList;

/// Options for [`Config::load_in`](crate::Config::load_in).
///
/// Clones share what they have read. Loading a configuration again, such as for another
/// workspace, sees the same text and does not repeat a variable's `command`.
#[derive(Clone, Default)]
pub struct Context {
    pub(super) workspace: Option<String>,
    pub(super) working_directory: Option<PathBuf>,
    cutoff: Option<SystemTime>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    texts: Mutex<BTreeMap<PathBuf, Zeroizing<String>>>,
    watched: WatchList,
    command_outputs: Mutex<BTreeMap<SecretSource, Zeroizing<String>>>,
}

impl Context {
    /// Sets `terraform.workspace`. It defaults to the workspace of the configuration's directory.
    #[must_use]
    pub fn workspace(mut self, name: &str) -> Self {
        self.workspace = Some(name.to_owned());
        self
    }

    /// Evaluates `file()` and `path.*` as if the process ran in the directory of the
    /// configuration file, so that its keys do not depend on where it was found from.
    #[must_use]
    pub fn beside(mut self, config: &Path) -> Self {
        let parent = config.parent().filter(|_| !config.is_dir());
        self.working_directory = parent.and_then(|parent| fs::canonicalize(parent).ok());
        self
    }

    /// Refuses configuration files that were written after `time`, unless already read.
    #[must_use]
    pub fn written_before(mut self, time: SystemTime) -> Self {
        self.cutoff = Some(time);
        self
    }

    /// Whether a configuration file or variables file has changed since it was read.
    pub fn has_changed(&self) -> bool {
        self.shared.watched.has_changed()
    }

    pub(super) fn read(&self, path: &Path) -> Result<Source, ConfigError> {
        let name = shown_text::path(path);
        let mut texts = self
            .shared
            .texts
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if let Some(text) = texts.get(path) {
            return Ok(Source::new(name, text.as_str().to_owned()));
        }
        self.shared.watched.add(path);
        let source = read(path)?;
        if self
            .cutoff
            .is_some_and(|cutoff| changed_at(path).is_none_or(|time| time > cutoff))
        {
            return Err(ConfigError::new(format!(
                "{name} was modified after keyhost started"
            )));
        }
        texts.insert(path.to_owned(), source.text().to_owned().into());
        Ok(source)
    }

    /// Runs a variable's command at most once.
    pub(super) fn command_output(&self, command: &SecretSource) -> Result<String, String> {
        let outputs = self.shared.command_outputs.lock();
        let mut outputs = outputs.unwrap_or_else(PoisonError::into_inner);
        if let Some(output) = outputs.get(command) {
            return Ok(output.as_str().to_owned());
        }
        let output = command.read()?;
        outputs.insert(command.clone(), output.clone().into());
        Ok(output)
    }
}

/// Unlike the modification time, the change time cannot be set back.
fn changed_at(path: &Path) -> Option<SystemTime> {
    let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    let seconds = metadata.ctime().try_into().ok()?;
    let nanoseconds = metadata.ctime_nsec().try_into().ok()?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::new(seconds, nanoseconds))
}
