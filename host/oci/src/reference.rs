//! References of the form `oci://REGISTRY/REPOSITORY[:TAG][@sha256:DIGEST]`.

use std::fmt;
use std::str::FromStr;

use keyhost_secrets::sha256::Digest;

use crate::error::{Error, ErrorKind, Result};

const MAX_LENGTH: usize = 1024;

/// An artifact in a registry. If there is a digest, the tag is only informative.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    pub(crate) registry: String,
    pub(crate) repository: String,
    pub(crate) tag: Option<String>,
    digest: Option<Digest>,
}

impl Reference {
    /// Returns `REGISTRY/REPOSITORY`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.registry, self.repository)
    }

    /// Returns the manifest digest, if the reference has one.
    pub fn digest(&self) -> Option<Digest> {
        self.digest
    }

    pub(crate) fn pinned(&self, digest: Digest) -> Self {
        Self {
            digest: Some(digest),
            ..self.clone()
        }
    }
}

impl FromStr for Reference {
    type Err = Error;

    /// Errors never quote the text, which may contain `user:password@`.
    fn from_str(text: &str) -> Result<Self> {
        let invalid = |cause: &str| {
            Error::new(ErrorKind::InvalidInput, format!("invalid OCI reference: {cause}"))
                .with_help("the form is oci://REGISTRY/REPOSITORY[:TAG][@sha256:DIGEST], with a lowercase repository")
        };
        let text = text
            .strip_prefix("oci://")
            .ok_or_else(|| invalid("it must start with oci://"))?;
        if text.len() > MAX_LENGTH || !text.is_ascii() {
            return Err(invalid(&format!(
                "it must be at most {MAX_LENGTH} ASCII characters"
            )));
        }
        let (host, _) = text.split_once('/').unwrap_or_default();
        if host.contains('@') {
            return Err(invalid("it must not contain credentials")
                .with_help("use `docker login` or `oras login`"));
        }
        // The parser would silently resolve such a name on Docker Hub.
        if !host.contains(['.', ':']) && host != "localhost" {
            return Err(invalid("it must name a registry host and a repository"));
        }
        let parsed =
            oci_client::Reference::try_from(text).map_err(|error| invalid(&error.to_string()))?;
        let digest = parsed.digest().map(parse_digest).transpose();
        Ok(Self {
            registry: parsed.registry().to_owned(),
            repository: parsed.repository().to_owned(),
            tag: parsed.tag().map(str::to_owned),
            digest: digest.map_err(|_| invalid("only sha256 digests are supported"))?,
        })
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "oci://{}", self.name())?;
        self.tag
            .iter()
            .try_for_each(|tag| write!(formatter, ":{tag}"))?;
        self.digest
            .iter()
            .try_for_each(|digest| write!(formatter, "@sha256:{digest}"))
    }
}

/// Parses `sha256:HEX`. Digests from a registry pass through here before they enter a URL.
pub(crate) fn parse_digest(text: &str) -> Result<Digest> {
    let digest = text
        .strip_prefix("sha256:")
        .and_then(|hex| hex.parse().ok());
    digest.ok_or_else(|| {
        Error::new(
            ErrorKind::Registry,
            format!("expected a sha256 digest, found \"{text}\""),
        )
    })
}
