//! Manifests, blobs and referrers: the OCI distribution API for one repository.

use keyhost_secrets::sha256::Digest;
use oci_client::manifest::{
    IMAGE_MANIFEST_LIST_MEDIA_TYPE, IMAGE_MANIFEST_MEDIA_TYPE, ImageIndexEntry,
    OCI_IMAGE_INDEX_MEDIA_TYPE, OCI_IMAGE_MEDIA_TYPE, OciDescriptor, OciImageIndex,
};
use reqwest::Method;
use reqwest::blocking::Response;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use url::Url;

use crate::credentials::Credentials;
use crate::error::{Error, ErrorKind, Result, optional};
use crate::reference::{Reference, parse_digest};
use crate::session::Session;
use crate::transport::{Request, bad_response, header, location, read_body};

/// The size that the distribution specification expects registries and clients to support.
const MAX_MANIFEST_SIZE: u64 = 4 << 20;
const MAX_REFERRER_PAGES: usize = 20;
const MAX_REFERRERS: usize = 200;

pub(crate) struct Repository(Session);

impl Repository {
    pub(crate) fn connect(reference: &Reference, credentials: &Credentials) -> Result<Self> {
        Session::connect(reference, credentials).map(Self)
    }

    pub(crate) fn manifest_by_tag(&mut self, tag: &str) -> Result<Vec<u8>> {
        self.get_manifest(tag, &format!("the tag {tag}"), None)
    }

    pub(crate) fn manifest(&mut self, digest: Digest) -> Result<Vec<u8>> {
        let name = format!("sha256:{digest}");
        self.get_manifest(&name, &format!("the manifest {name}"), Some(digest))
    }

    fn get_manifest(&mut self, name: &str, what: &str, digest: Option<Digest>) -> Result<Vec<u8>> {
        // Container images are accepted too, so that the error can say what was found.
        let accept = [
            OCI_IMAGE_MEDIA_TYPE,
            OCI_IMAGE_INDEX_MEDIA_TYPE,
            IMAGE_MANIFEST_MEDIA_TYPE,
            IMAGE_MANIFEST_LIST_MEDIA_TYPE,
        ]
        .join(", ");
        let url = self.0.url(&format!("manifests/{name}"));
        let response = self.0.send(&Request::get(url, &accept), what)?;
        let announced =
            header(&response, "docker-content-digest").and_then(|text| parse_digest(text).ok());
        let bytes = read_body(response, "the manifest", MAX_MANIFEST_SIZE, &|_| {})?;
        if let Some(expected) = digest.or(announced) {
            check_digest("the manifest", expected, Digest::of(&bytes))?;
        }
        Ok(bytes)
    }

    /// Downloads and checks a blob. The descriptor's `urls` are deliberately ignored.
    pub(crate) fn blob(
        &mut self,
        descriptor: &OciDescriptor,
        what: &str,
        limit: u64,
        progress: &dyn Fn(u64),
    ) -> Result<Vec<u8>> {
        let digest = parse_digest(&descriptor.digest)?;
        let size = u64::try_from(descriptor.size)
            .ok()
            .filter(|size| *size <= limit)
            .ok_or_else(|| {
                let size = descriptor.size;
                Error::new(
                    ErrorKind::TooLarge,
                    format!("{what} is {size} bytes, and the limit is {limit}"),
                )
            })?;
        let url = self.0.url(&format!("blobs/sha256:{digest}"));
        let response = self.0.send(&Request::get(url, "*/*"), what)?;
        let bytes =
            read_body(response, what, size, progress).map_err(|error| match error.kind() {
                ErrorKind::TooLarge => damaged(&format!(
                    "{what} is larger than the {size} bytes that its manifest declares"
                )),
                _ => error,
            })?;
        if bytes.len() as u64 != size {
            return Err(damaged(&format!(
                "{what} is truncated: received {} of {size} bytes",
                bytes.len()
            )));
        }
        check_digest(what, digest, Digest::of(&bytes))?;
        Ok(bytes)
    }

    /// Lists the manifests attached to `subject`. The fallback tag is read even if the registry
    /// has the referrers API, since a signature may predate that support.
    pub(crate) fn referrers(&mut self, subject: Digest) -> Result<Vec<ImageIndexEntry>> {
        const WHAT: &str = "the list of referrers";
        let mut entries = match optional(self.manifest_by_tag(&referrers_tag(subject)))? {
            Some(index) => parse::<OciImageIndex>(&index, WHAT)?.manifests,
            None => Vec::new(),
        };
        let mut url = self.0.url(&format!("referrers/sha256:{subject}"));
        for _ in 0..MAX_REFERRER_PAGES {
            let request = Request::get(url.clone(), OCI_IMAGE_INDEX_MEDIA_TYPE);
            let mut next = None;
            if let Some(response) = optional(self.0.send(&request, WHAT))? {
                next = next_page(&response);
                let page = read_body(response, WHAT, MAX_MANIFEST_SIZE, &|_| {})?;
                entries.extend(parse::<OciImageIndex>(&page, WHAT)?.manifests);
            }
            match next {
                _ if entries.len() > MAX_REFERRERS => break,
                Some(next) => url = next,
                None => return Ok(entries),
            }
        }
        let cause = format!("{WHAT} exceeds {MAX_REFERRERS} entries or {MAX_REFERRER_PAGES} pages");
        Err(bad_response(&url, &cause))
    }

    /// Uploads a blob and returns its descriptor.
    pub(crate) fn put_blob(&mut self, media_type: &str, bytes: &[u8]) -> Result<Value> {
        const OCTETS: &str = "application/octet-stream";
        let start = Request::new(Method::POST, self.0.url("blobs/uploads/"), OCTETS, &[]);
        let mut url = location(&self.0.send(&start, "the upload")?)?;
        url.query_pairs_mut()
            .append_pair("digest", &format!("sha256:{}", Digest::of(bytes)));
        self.0
            .send(&Request::new(Method::PUT, url, OCTETS, bytes), "the upload")?;
        Ok(descriptor(media_type, bytes))
    }

    /// Uploads a manifest under a tag, or else under its digest.
    pub(crate) fn put_manifest(
        &mut self,
        tag: Option<&str>,
        media_type: &str,
        bytes: &[u8],
    ) -> Result<Response> {
        let name = tag.map_or_else(|| format!("sha256:{}", Digest::of(bytes)), str::to_owned);
        let url = self.0.url(&format!("manifests/{name}"));
        self.0.send(
            &Request::new(Method::PUT, url, media_type, bytes),
            "the manifest upload",
        )
    }

    /// Uploads a manifest that refers to `subject`, and lists it under the fallback tag unless
    /// the registry indexes it.
    pub(crate) fn put_referrer(&mut self, subject: Digest, manifest: &Value) -> Result<()> {
        let bytes = manifest.to_string().into_bytes();
        let response = self.put_manifest(None, OCI_IMAGE_MEDIA_TYPE, &bytes)?;
        if header(&response, "oci-subject").is_some() {
            return Ok(());
        }
        let tag = referrers_tag(subject);
        // Untyped, so that other tools' entries keep all their fields.
        let mut index: Value = match optional(self.manifest_by_tag(&tag))? {
            Some(index) => parse(&index, "the list of referrers")?,
            None => {
                json!({ "schemaVersion": 2, "mediaType": OCI_IMAGE_INDEX_MEDIA_TYPE, "manifests": [] })
            }
        };
        let entries = index.get_mut("manifests").and_then(Value::as_array_mut);
        let entries = entries.ok_or_else(|| {
            bad_response(response.url(), &format!("the tag {tag} is not an index"))
        })?;
        let mut entry = descriptor(OCI_IMAGE_MEDIA_TYPE, &bytes);
        if entries
            .iter()
            .all(|other| other["digest"] != entry["digest"])
        {
            entry["artifactType"] = manifest["artifactType"].clone();
            entries.push(entry);
            self.put_manifest(
                Some(&tag),
                OCI_IMAGE_INDEX_MEDIA_TYPE,
                index.to_string().as_bytes(),
            )?;
        }
        Ok(())
    }
}

pub(crate) fn descriptor(media_type: &str, bytes: &[u8]) -> Value {
    json!({ "mediaType": media_type, "digest": format!("sha256:{}", Digest::of(bytes)), "size": bytes.len() })
}

pub(crate) fn referrers_tag(subject: Digest) -> String {
    format!("sha256-{subject}")
}

pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T> {
    serde_json::from_slice(bytes).map_err(|error| {
        Error::new(ErrorKind::Registry, format!("{what} is malformed")).with_cause(error)
    })
}

pub(crate) fn check_digest(what: &str, expected: Digest, actual: Digest) -> Result<()> {
    if actual == expected {
        return Ok(());
    }
    Err(damaged(&format!("{what} has the wrong digest"))
        .with_cause(format!("expected sha256:{expected}"))
        .with_cause(format!("received sha256:{actual}")))
}

fn damaged(message: &str) -> Error {
    Error::new(ErrorKind::Integrity, message)
        .with_help("the registry's copy is damaged or was replaced; contact its publisher")
}

fn next_page(response: &Response) -> Option<Url> {
    let links = header(response, "link")?.split('<');
    let (target, _) = links
        .filter_map(|link| link.split_once('>'))
        .find(|(_, parameters)| parameters.replace('"', "").contains("rel=next"))?;
    response.url().join(target).ok()
}
