//! Lists a manifest's referrers: the manifests that are attached to it, such as signatures.

use keyhost_secrets::sha256::Digest;
use reqwest::blocking::Response;
use url::Url;

use crate::error::{Error, ErrorKind, Result, optional};
use crate::manifest::{INDEX_TYPE, Index};
use crate::reference::parse_digest;
use crate::repository::{MAX_MANIFEST_SIZE, Repository, parse};
use crate::transport::{Request, bad_response, header, read_body};

const MAX_PAGES: usize = 20;
const MAX_REFERRERS: usize = 200;
const WHAT: &str = "the list of referrers";

/// The tag under which clients list the referrers of `subject` on registries without the referrers
/// API.
pub(crate) fn fallback_tag(subject: Digest) -> String {
    format!("sha256-{subject}")
}

/// Reads the fallback tag. As the distribution specification advises, anything but an index
/// counts as an empty list.
pub(crate) fn from_tag(repository: &mut Repository, subject: Digest) -> Result<Vec<Digest>> {
    let tag = fallback_tag(subject);
    let content = optional(repository.manifest_by_tag(&tag))?.unwrap_or_default();
    let referrers = digests(&content).unwrap_or_default();
    if referrers.len() > MAX_REFERRERS {
        return Err(too_long(&repository.session.url("")));
    }
    Ok(referrers)
}

/// Queries the referrers API. The list is empty if the registry does not support the API.
pub(crate) fn from_api(repository: &mut Repository, subject: Digest) -> Result<Vec<Digest>> {
    let mut referrers = Vec::new();
    let mut url = repository
        .session
        .url(&format!("referrers/sha256:{subject}"));
    for page in 0..MAX_PAGES {
        let request = Request::get(url.clone(), INDEX_TYPE);
        let response = match repository.session.send(&request, WHAT) {
            Err(error) if page == 0 && is_unsupported(&error) => return Ok(referrers),
            response => response?,
        };

        let next = next_page(&response);
        let index = read_body(response, WHAT, MAX_MANIFEST_SIZE, &|_| {})?;
        referrers.extend(digests(&index)?);
        if referrers.len() > MAX_REFERRERS {
            break;
        }

        match next {
            Some(next) => url = next,
            None => return Ok(referrers),
        }
    }

    Err(too_long(&url))
}

/// Whether `error` means that the registry has no referrers API. The specification prescribes 404,
/// but some registries use other statuses.
fn is_unsupported(error: &Error) -> bool {
    error.kind() == ErrorKind::NotFound || matches!(error.status, Some(400 | 405 | 406 | 501))
}

fn digests(index: &[u8]) -> Result<Vec<Digest>> {
    let entries = parse::<Index>(index, WHAT)?.manifests;
    Ok(entries
        .iter()
        .filter_map(|entry| parse_digest(&entry.digest).ok())
        .collect())
}

fn next_page(response: &Response) -> Option<Url> {
    let (target, _) = header(response, "link")?
        .split('<')
        .filter_map(|link| link.split_once('>'))
        .find(|(_, parameters)| parameters.replace('"', "").contains("rel=next"))?;
    response.url().join(target).ok()
}

fn too_long(url: &Url) -> Error {
    let cause = format!("{WHAT} exceeds {MAX_REFERRERS} entries or {MAX_PAGES} pages");
    bad_response(url, &cause)
}
