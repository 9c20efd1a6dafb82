//! Publishes a component.

use std::collections::BTreeMap;

use chrono::{DateTime, Datelike, SecondsFormat};
use keyhost_secrets::sha256::Digest;
use oci_client::annotations::{ORG_OPENCONTAINERS_IMAGE_CREATED, ORG_OPENCONTAINERS_IMAGE_TITLE};
use oci_client::manifest::OCI_IMAGE_MEDIA_TYPE;
use serde_json::{Value, json};

use crate::credentials::Credentials;
use crate::error::{Error, ErrorKind, Result};
use crate::layout::{CASES_DIGEST, CASES_SIZE, CASES_TYPE, CONFIG_TYPE, LAYER_TYPE};
use crate::reference::Reference;
use crate::repository::{Repository, descriptor};

/// A component to publish. Equal packages get equal manifest digests, so pushing one again
/// keeps its signatures.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Package<'a> {
    /// The component's type. Other tools save the file as `NAME.wasm`.
    pub name: &'a str,
    /// The component.
    pub component: &'a [u8],
    /// The component's imports.
    pub imports: &'a [String],
    /// The component's exports.
    pub exports: &'a [String],
    /// The compliance case file.
    pub cases: Option<&'a [u8]>,
    /// The creation time, in seconds since 1970.
    pub created: i64,
    /// Annotations for the manifest.
    pub annotations: BTreeMap<String, String>,
}

impl<'a> Package<'a> {
    /// Creates a package with only a name and a component.
    pub fn new(name: &'a str, component: &'a [u8]) -> Self {
        Self {
            name,
            component,
            ..Self::default()
        }
    }

    /// Uploads the package and returns its manifest digest. The tag moves last, so a failed
    /// push leaves it unchanged.
    ///
    /// # Errors
    /// [`Error`] if the reference has a digest or a request fails.
    pub fn push(&self, reference: &Reference, credentials: &Credentials) -> Result<Digest> {
        if reference.digest().is_some() {
            return Err(
                Error::new(ErrorKind::InvalidInput, "cannot push to a digest")
                    .with_help("name only a tag, as in oci://REGISTRY/REPOSITORY:1.0.0"),
            );
        }
        let created = DateTime::from_timestamp(self.created, 0)
            .filter(|time| (0..=9999).contains(&time.year()))
            .ok_or_else(|| {
                Error::new(ErrorKind::InvalidInput, "the creation time is out of range")
            })?
            .to_rfc3339_opts(SecondsFormat::Secs, true);
        let mut repository = Repository::connect(reference, credentials)?;
        let manifest = self.upload_component(&mut repository, &created)?;
        let digest = Digest::of(&manifest);
        if let Some(cases) = self.cases {
            repository.put_manifest(None, OCI_IMAGE_MEDIA_TYPE, &manifest)?;
            let referrer = json!({
                "schemaVersion": 2,
                "mediaType": OCI_IMAGE_MEDIA_TYPE,
                "artifactType": CASES_TYPE,
                "config": repository.put_blob("application/vnd.oci.empty.v1+json", b"{}")?,
                "layers": [self.titled(repository.put_blob(CASES_TYPE, cases)?, "compliance.toml")],
                "subject": descriptor(OCI_IMAGE_MEDIA_TYPE, &manifest),
            });
            repository.put_referrer(digest, &referrer)?;
        }
        repository.put_manifest(reference.tag.as_deref(), OCI_IMAGE_MEDIA_TYPE, &manifest)?;
        Ok(digest)
    }

    /// Uploads the layer and the config, and returns the manifest that names them.
    fn upload_component(&self, repository: &mut Repository, created: &str) -> Result<Vec<u8>> {
        let layer = repository.put_blob(LAYER_TYPE, self.component)?;
        let config = json!({
            "created": created,
            "architecture": "wasm",
            "os": "wasip2",
            "layerDigests": [layer["digest"]],
            "component": { "exports": self.exports, "imports": self.imports },
        });
        let mut annotations = self.annotations.clone();
        annotations
            .entry(ORG_OPENCONTAINERS_IMAGE_CREATED.to_owned())
            .or_insert(created.to_owned());
        if let Some(cases) = self.cases {
            annotations.insert(
                CASES_DIGEST.to_owned(),
                format!("sha256:{}", Digest::of(cases)),
            );
            annotations.insert(CASES_SIZE.to_owned(), cases.len().to_string());
        }
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": OCI_IMAGE_MEDIA_TYPE,
            "config": repository.put_blob(CONFIG_TYPE, config.to_string().as_bytes())?,
            "layers": [self.titled(layer, "wasm")],
            "annotations": annotations,
        });
        Ok(manifest.to_string().into_bytes())
    }

    fn titled(&self, mut layer: Value, extension: &str) -> Value {
        layer["annotations"] =
            json!({ ORG_OPENCONTAINERS_IMAGE_TITLE: format!("{}.{extension}", self.name) });
        layer
    }
}
