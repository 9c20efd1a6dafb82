//! Names a backend location in a way that is the same in every clone, and shows no setting.

use std::path::{Path, PathBuf};

use keyhost_config::backend::Settings;
use keyhost_config::lookup::relative_to;
use keyhost_config::paths::{composed, repository};
use keyhost_secrets::sha256::Digest;
use serde_json::{Value, json};

use super::server;
use crate::state_resolution::backend::Backend;
use crate::state_resolution::environment::Environment;
use crate::state_resolution::site::Site;

/// The length of a digest in a list, in hexadecimal digits.
pub(super) const DIGEST_LENGTH: usize = 32;

/// A location in which a module stores states.
#[derive(Clone)]
pub(crate) struct Destination {
    /// The absolute directory of the module or Terragrunt unit.
    pub(crate) source: PathBuf,
    /// The directory in which `tofu` runs. The name of Terragrunt's copy differs between clones.
    pub(crate) working: PathBuf,
    pub(crate) backend: Backend,
    pub(crate) environment: Environment,
}

impl Destination {
    pub(crate) fn new(site: &Site, environment: &Environment) -> Self {
        Self {
            source: site.source().to_owned(),
            working: site.working.clone(),
            backend: site.backend.clone(),
            environment: environment.clone(),
        }
    }

    /// The location of a module that has no `backend` block.
    pub(crate) fn implicit(module: &Path) -> Self {
        Self {
            source: module.to_owned(),
            working: module.to_owned(),
            backend: Backend::implicit(module),
            environment: Environment::default(),
        }
    }

    /// The location that `-state=FILE` names in a module.
    pub(crate) fn of_file(module: &Path, file: &Path) -> Self {
        Self {
            backend: Backend::implicit(module).with_state_file(file),
            ..Self::implicit(module)
        }
    }

    /// The location's digest for a list in `directory`, in which its module has the name `module`.
    /// That name matters only for a path in the module.
    pub(super) fn digest(&self, directory: &Path, module: &str) -> String {
        let mut identity = self.backend.identity(&self.environment);
        server::resolve(self, &mut identity);
        self.digest_of(identity, directory, module)
    }

    /// The digest that releases before 0.14.0 wrote for a Kubernetes backend with
    /// `in_cluster_config = false`. It lacks the server, so its line may stand for several clusters.
    pub(super) fn digest_without_cluster(&self, directory: &Path, module: &str) -> Option<String> {
        let identity = self.backend.identity(&self.environment);
        server::declines_own_cluster(&identity).then(|| self.digest_of(identity, directory, module))
    }

    fn digest_of(&self, mut identity: Settings, directory: &Path, module: &str) -> String {
        let top = repository(directory).unwrap_or(directory);
        for (name, value) in &mut identity {
            let is_path = self.backend.is_local() || name.ends_with("_path");
            let Some(path) = value.as_str().filter(|_| is_path).map(PathBuf::from) else {
                continue;
            };

            let in_module = path
                .strip_prefix(&self.working)
                .or(path.strip_prefix(&self.source));
            *value = match in_module {
                Ok(rest) => json!([module, portable(rest)]),
                Err(_) if path.starts_with(top) => name_in_list(directory, &path).into(),
                Err(_) => portable(&path).into(),
            };
        }

        let mut hashed = json!([self.backend.kind, Value::Object(identity)]);
        hashed.sort_all_objects();
        let digest = Digest::of(hashed.to_string().as_bytes());
        hex::encode(&digest.as_bytes()[..DIGEST_LENGTH / 2])
    }
}

/// The name of an absolute path in a list that is in `directory`.
pub(super) fn name_in_list(directory: &Path, path: &Path) -> String {
    portable(&relative_to(directory, path))
}

/// Git stores a name in NFC, while macOS may have it in NFD.
fn portable(path: &Path) -> String {
    match composed(path).to_string_lossy() {
        name if name.is_empty() => ".".to_owned(),
        name => name.into_owned(),
    }
}
