//! Certificate files for `rediss://`.

use std::mem;
use std::path::Path;

use keyhost_secrets::file;
use rustls::pki_types::pem::PemObject;

/// The size limit of a PEM file: several times the size of a system's CA bundle.
const MAXIMUM_SIZE: usize = 8 << 20;

/// Reads a PEM file that contains at least one `T`, called `item` in the error.
pub(super) fn read_pem<T: PemObject>(path: &Path, item: &str) -> Result<Vec<u8>, String> {
    let mut pem = file::read_stream(path, MAXIMUM_SIZE).map_err(|error| error.to_string())?;
    let bom = "\u{feff}".as_bytes();
    if pem.starts_with(bom) {
        pem.drain(..bom.len());
    }
    T::from_pem_slice(&pem).map_err(|_| format!("the file contains no {item}"))?;
    Ok(mem::take(&mut *pem))
}
