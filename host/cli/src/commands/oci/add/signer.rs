//! Chooses the signer that `keyhost add` requires.

use std::path::Path;

use anyhow::Context;
use keyhost_config::components::{ComponentSource, Signer};
use keyhost_config::lookup;
use keyhost_oci::{Artifact, ErrorKind, Policy};
use keyhost_secrets::message::message;

use crate::cli::oci::Add;
use crate::error::UsageError;
use crate::files;

/// The signature policy for the signer that the flags name, or else for the signer in the existing
/// `component` block. The signer never comes from the registry.
pub(super) fn policy(
    command: &Add,
    previous: Option<&ComponentSource>,
    directory: &Path,
) -> anyhow::Result<Policy> {
    if let Some(path) = &command.key {
        return Ok(Policy::from_key_file(path)?);
    }
    let recorded = previous.and_then(|source| source.signer.as_ref());
    if let (Some(identity), Some(issuer)) = (
        &command.certificate_identity,
        &command.certificate_oidc_issuer,
    ) {
        let trusted_root = match (&command.trusted_root, recorded) {
            (Some(path), _) => Some(portable_path(directory, path)?),
            (None, Some(Signer::Keyless { trusted_root, .. })) => trusted_root.clone(),
            (None, _) => None,
        };
        let (identity, issuer) = (identity.clone(), issuer.clone());
        return Ok(Policy::new(
            &Signer::Keyless {
                identity,
                issuer,
                trusted_root,
            },
            directory,
        )?);
    }
    match recorded {
        Some(_) if command.allow_unsigned => {
            let message = message!(
                "--allow-unsigned cannot override the signer in the configuration",
                help = "remove the `signer` block to stop verifying this component"
            );
            Err(UsageError::new(message).into())
        }
        Some(signer) => Ok(Policy::new(signer, directory)?),
        None => Ok(Policy::default()),
    }
}

/// Verifies the artifact. If no signer was chosen, the error says which flags are missing.
pub(super) fn verify(artifact: &mut Artifact, policy: &Policy) -> keyhost_oci::Result<()> {
    artifact
        .verify(policy)
        .map_err(|error| match (policy.signer(), error.kind()) {
            (None, ErrorKind::Unsigned) => {
                error.with_help("pass --allow-unsigned to add it without a signature")
            }
            (None, ErrorKind::WrongSigner) => {
                error.with_help("pass the publisher's --key FILE, or --certificate-identity and --certificate-oidc-issuer")
            }
            _ => error,
        })
}

/// Makes `path` relative to `directory`, so that it keeps working in other checkouts of the
/// configuration. An absolute path outside `directory` stays absolute.
fn portable_path(directory: &Path, path: &Path) -> anyhow::Result<String> {
    let resolve = |path: &Path| {
        path.canonicalize()
            .with_context(|| format!("cannot find {}", files::shown(path)))
    };
    let (directory, file) = (resolve(&directory.join("."))?, resolve(path)?);
    let path = match path.is_absolute() && !file.starts_with(&directory) {
        true => path.to_owned(),
        false => lookup::relative_to(&directory, &file),
    };
    Ok(path
        .to_str()
        .context("the path of the trusted root is not UTF-8")?
        .to_owned())
}
