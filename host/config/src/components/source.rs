//! Components that come from a registry: the `source` attribute, the `signer` block and the
//! location of the downloaded file. Nothing here uses the network.

use std::path::{Path, PathBuf};

use hcl::Value;
use keyhost_secrets::env_path;
use keyhost_secrets::message::message;
use keyhost_secrets::sha256::Digest;

use super::edit::ComponentEditor;
use crate::document::{Attribute, Block};
use crate::evaluate::Evaluator;
use crate::source::ConfigError;

/// Where `keyhost pull` downloads a component from, and whose signature it requires.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ComponentSource {
    /// `oci://REGISTRY/REPOSITORY[:TAG]@sha256:DIGEST`, with the digest of the manifest.
    pub reference: String,
    /// The required signer, or `None` if the component was added without a signature.
    pub signer: Option<Signer>,
}

/// The required signer of a component.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Signer {
    /// A public key, as PEM or as the base64 between the PEM header and footer.
    PublicKey(String),
    /// An identity certified by a Sigstore certificate authority.
    Keyless {
        /// The certificate's subject alternative name.
        identity: String,
        /// The OIDC issuer that authenticated the identity.
        issuer: String,
        /// A `trusted_root.json`, relative to the configuration's directory. `None` selects
        /// the public Sigstore instance.
        trusted_root: Option<String>,
    },
}

impl ComponentSource {
    /// Creates a source.
    pub fn new(reference: String, signer: Option<Signer>) -> Self {
        Self { reference, signer }
    }

    /// Reads the source of a `component` block, if it has one.
    pub(crate) fn read(
        evaluator: Evaluator<'_>,
        block: &Block,
    ) -> Result<Option<Self>, ConfigError> {
        let signer = block.body.blocks("signer").next();
        let Some(source) = block.body.attribute("source") else {
            return match signer {
                Some(signer) => {
                    Err(evaluator.error(&signer.span, "a `signer` block requires `source`"))
                }
                None => Ok(None),
            };
        };
        if let Some(path) = block.body.attribute("path") {
            return Err(evaluator.error(&path.span, "`path` and `source` cannot both be set"));
        }
        let reference = string(evaluator, source)?;
        if !reference.starts_with("oci://") {
            let message = message!(
                "`source` must start with oci://",
                help = "use `path` for a local file"
            );
            return Err(evaluator.error(&source.span, message));
        }
        let signer = signer
            .map(|block| Signer::read(evaluator, block))
            .transpose()?;
        Ok(Some(Self { reference, signer }))
    }

    /// Writes this source and the component's digest. If `previous` has the same signer, the
    /// `signer` block is left unchanged, since it may use an expression such as
    /// `file("cosign.pub")`.
    ///
    /// # Errors
    /// [`ConfigError`] if the text cannot be edited.
    pub fn write(
        &self,
        editor: &mut ComponentEditor,
        sha256: Digest,
        previous: Option<&Self>,
    ) -> Result<(), ConfigError> {
        editor.remove("path")?;
        editor.set(None, "source", &self.reference.as_str().into())?;
        editor.set(None, "sha256", &sha256.to_string().into())?;
        if previous.is_some_and(|previous| previous.signer == self.signer) {
            return Ok(());
        }
        editor.remove("signer")?;
        let mut set = |name, value: &str| editor.set(Some("signer"), name, &value.into());
        match &self.signer {
            None => Ok(()),
            Some(Signer::PublicKey(key)) => set("public_key", key),
            Some(Signer::Keyless {
                identity,
                issuer,
                trusted_root,
            }) => {
                set("identity", identity)?;
                set("issuer", issuer)?;
                trusted_root
                    .iter()
                    .try_for_each(|path| set("trusted_root", path))
            }
        }
    }
}

impl Signer {
    fn read(evaluator: Evaluator<'_>, block: &Block) -> Result<Self, ConfigError> {
        let get = |name| {
            let attribute = block.body.attribute(name);
            attribute
                .map(|attribute| string(evaluator, attribute))
                .transpose()
        };
        match (
            get("public_key")?,
            get("identity")?,
            get("issuer")?,
            get("trusted_root")?,
        ) {
            (Some(key), None, None, None) => Ok(Self::PublicKey(key)),
            (None, Some(identity), Some(issuer), trusted_root) => Ok(Self::Keyless {
                identity,
                issuer,
                trusted_root,
            }),
            _ => Err(evaluator.error(
                &block.span,
                "a `signer` block takes either `public_key`, or `identity`, `issuer` and an optional `trusted_root`",
            )),
        }
    }
}

fn string(evaluator: Evaluator<'_>, attribute: &Attribute) -> Result<String, ConfigError> {
    match evaluator.evaluate(&attribute.value)? {
        Value::String(text) if !text.is_empty() => Ok(text),
        _ => {
            let message = format!("`{}` must be a non-empty string", attribute.name);
            Err(evaluator.error(&attribute.span, message))
        }
    }
}

/// The content-addressed component store: `$KEYHOST_COMPONENT_DIR`,
/// `$XDG_DATA_HOME/keyhost/components` or `~/.local/share/keyhost/components`.
///
/// # Errors
/// [`ConfigError`] if none of `KEYHOST_COMPONENT_DIR`, `XDG_DATA_HOME` and `HOME` is set.
pub fn store_directory() -> Result<PathBuf, ConfigError> {
    env_path::get("KEYHOST_COMPONENT_DIR")
        .or_else(|| Some(env_path::data_home()?.join("keyhost/components")))
        .ok_or_else(|| {
            ConfigError::from(message!(
                "cannot locate the component store",
                help = "set HOME or KEYHOST_COMPONENT_DIR"
            ))
        })
}

/// The path of a component in the store at `directory`.
pub fn stored_path(directory: &Path, digest: Digest) -> PathBuf {
    directory.join(format!("sha256/{digest}.wasm"))
}
