//! Finds credentials in OpenTofu's order.

use std::path::{Path, PathBuf};

use keyhost_secrets::env_path::home;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::shown_text;

use super::credentials::Credentials;
use super::quota;
use crate::cloud::token_source::TokenSource;
use crate::files::read_credential;
use crate::provider::{Error, Result, Settings};
use crate::remote::{exposed, variable};

pub(super) fn find(settings: &Settings) -> Result<Box<dyn TokenSource>> {
    let lookup = |attribute: &str, name: &str| match settings.secret(attribute) {
        Some(value) => Some((value, format!("`{attribute}`"))),
        None => variable(name).map(|value| (value.into(), name.to_owned())),
    };
    if let Some((token, origin)) = lookup("access_token", "GOOGLE_OAUTH_ACCESS_TOKEN") {
        return Ok(Box::new(AccessToken { token, origin }));
    }
    let (json, origin) = if let Some((value, origin)) = lookup("credentials", "GOOGLE_CREDENTIALS")
    {
        let text = zeroize::Zeroizing::new(exposed(&value));
        let text = text.trim_start_matches('\u{feff}').trim();
        match text.starts_with('{') {
            true => (text.as_bytes().into(), origin),
            false => (read(&settings.path(text), &origin)?, origin),
        }
    } else if let Some(path) = variable("GOOGLE_APPLICATION_CREDENTIALS") {
        let origin = "GOOGLE_APPLICATION_CREDENTIALS";
        (read(Path::new(&path), origin)?, origin.to_owned())
    } else if let Some(path) = gcloud_login() {
        (read_credential(&path)?, shown_text::path(&path))
    } else {
        return Ok(Box::new(Credentials::from_metadata_server()));
    };
    Ok(Box::new(Credentials::from_json(&json, &origin)?))
}

/// Reads a credentials file. A path that does not exist is never shown, because it may be a mangled
/// private key instead of a path.
fn read(path: &Path, origin: &str) -> Result<Secret> {
    if !path.exists() {
        return Err(Error::Configuration(
            message!(
                "{origin} does not name an existing file",
                help = "give the path of a JSON credentials file"
            )
            .to_string(),
        ));
    }
    read_credential(path)
}

/// The file that `gcloud auth application-default login` wrote. OpenTofu ignores `CLOUDSDK_CONFIG`,
/// so the default directory is also tried if that variable's directory has no login.
fn gcloud_login() -> Option<PathBuf> {
    let directories = [
        variable("CLOUDSDK_CONFIG").map(PathBuf::from),
        home().map(|home| home.join(".config/gcloud")),
    ];
    (directories.into_iter().flatten())
        .map(|directory| directory.join("application_default_credentials.json"))
        .find(|path| path.exists())
}

struct AccessToken {
    token: Secret,
    origin: String,
}

impl TokenSource for AccessToken {
    fn token(&self) -> Result<Secret> {
        Ok(self.token.clone())
    }

    fn identity(&self) -> String {
        format!("the access token from {}", self.origin)
    }

    fn headers(&self) -> Vec<(String, String)> {
        quota::headers(None)
    }
}
