//! The `storage` block: where tokens and components' values are kept.

use std::path::{Path, PathBuf};

use hcl::Value;
use keyhost_secrets::secret::Secret;

use super::decode::Decoder;
use super::document::{Attribute, Block};
use super::evaluate::Evaluator;
use super::source::ConfigError;

/// Where bytes are kept.
#[derive(Clone, Debug, Default)]
pub enum StorageConfig {
    /// No block: a file of the user's.
    #[default]
    Default,
    /// `storage "file"`.
    File {
        /// The file, relative to the configuration file's directory or
        /// absolute.
        path: PathBuf,
    },
    /// `storage "redis"`.
    Redis {
        /// The address, which can hold a password.
        url: Secret,
        /// A PEM file of the authorities to trust, in place of the system's.
        ca_certificate: Option<PathBuf>,
    },
}

/// The files with which keyhost authenticates to Redis over TLS.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ClientCertificate {
    /// A PEM certificate chain.
    pub certificate: PathBuf,
    /// Its PEM private key.
    pub key: PathBuf,
}

/// The attributes of each type, beside `method`. The first of redis is required.
const ATTRIBUTES: [(&str, &[&str]); 2] = [
    ("file", &["method", "path"]),
    (
        "redis",
        &[
            "method",
            "url",
            "ca_certificate",
            "client_certificate",
            "client_key",
        ],
    ),
];

/// Reads the block.
pub(super) fn storage(
    evaluator: Evaluator<'_>,
    block: &Block,
    directory: &Path,
) -> Result<(StorageConfig, Option<ClientCertificate>), ConfigError> {
    let kind = block.labels.concat();
    let Some((_, known)) = ATTRIBUTES.iter().find(|(known, _)| *known == kind) else {
        let message =
            format!("unknown storage type \"{kind}\"\nhelp: the types are file and redis");
        return Err(evaluator.error(&block.span, message));
    };
    let decoder = Decoder {
        evaluator,
        block,
        name: format!("the storage \"{kind}\""),
        known: None,
    };
    decoder.refuse_unknown(known)?;
    let text = |attribute: &Attribute| match evaluator.evaluate(&attribute.value)? {
        Value::String(text) if !text.is_empty() => Ok(text),
        _ => {
            let message = format!("{} must be a non-empty string", attribute.name);
            Err(evaluator.error(&attribute.span, message))
        }
    };
    let path = |name| {
        let path = block.body.attribute(name).map(text).transpose()?;
        Ok(path.map(|path| directory.join(path)))
    };
    if kind == "redis" {
        let redis = StorageConfig::Redis {
            url: Secret::from(text(decoder.required("url")?)?),
            ca_certificate: path("ca_certificate")?,
        };
        return match (path("client_certificate")?, path("client_key")?) {
            (Some(certificate), Some(key)) => {
                Ok((redis, Some(ClientCertificate { certificate, key })))
            }
            (None, None) => Ok((redis, None)),
            _ => {
                let message = "client_certificate and client_key must be set together";
                Err(evaluator.error(&block.span, message.to_owned()))
            }
        };
    }
    let file = path("path")?.map(|path| StorageConfig::File { path });
    Ok((file.unwrap_or_default(), None))
}
