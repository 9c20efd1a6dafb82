//! A key provider for Oracle Cloud Infrastructure Key Management.
//!
//! The key, its version and the algorithm all come from the block, so stored metadata controls only
//! the ciphertext. The stored version is never sent: it has its own OCID, so a forged one could
//! select another key, and Oracle need not return a `keyId` with which the host could detect that.

use keyhost_guest::kms::v2::{Authentication, KmsProvider, Service, UnwrapRequest};
use keyhost_guest::{Attribute, Descriptor, Plugin};

const AES: &str = "AES_256_GCM";
const RSA: &str = "RSA_OAEP_SHA_256";

#[derive(serde::Deserialize)]
struct OciKms {
    crypto_endpoint: String,
    key_id: String,
    encryption_algorithm: String,
    key_version_id: Option<String>,
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    ciphertext: String,
    key_version_id: Option<String>,
}

#[derive(serde::Deserialize, serde::Serialize)]
struct Metadata {
    ciphertext: String,
    /// Only for `keyhost status`.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    key_version: Option<String>,
}

impl Plugin for OciKms {
    type Attributes = Self;

    fn describe() -> Descriptor {
        Descriptor {
            id: "oci_kms".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::string(
                    "crypto_endpoint",
                    "The vault's cryptographic endpoint, a URL.",
                )
                .required(),
                Attribute::string("key_id", "The key's OCID.").required(),
                Attribute::string(
                    "encryption_algorithm",
                    "AES_256_GCM for an AES key, or RSA_OAEP_SHA_256 for an RSA key.",
                )
                .with_default(AES),
                Attribute::string(
                    "key_version_id",
                    "The OCID of the key version. Required for an RSA key, and refused for an AES key.",
                ),
            ],
        }
    }

    fn check(block: &Self) -> Result<(), String> {
        check_ocid("key_id", &block.key_id, "ocid1.key.")?;
        match (block.encryption_algorithm.as_str(), &block.key_version_id) {
            (AES, None) => Ok(()),
            // With a pinned version, changing the pin would make earlier states unreadable.
            (AES, Some(_)) => Err(format!(
                "key_version_id is only for {RSA}; an AES key follows rotations without it"
            )),
            (RSA, Some(version)) => check_ocid("key_version_id", version, "ocid1.keyversion."),
            // An RSA ciphertext does not name its key version, so rotation would break decryption.
            (RSA, None) => Err(format!("{RSA} requires key_version_id")),
            _ => Err(format!("encryption_algorithm must be {AES} or {RSA}")),
        }
    }
}

fn check_ocid(attribute: &str, value: &str, prefix: &str) -> Result<(), String> {
    if !value.starts_with(prefix) {
        return Err(format!(
            "{attribute} must be an OCID that starts with `{prefix}`"
        ));
    }
    Ok(())
}

impl KmsProvider for OciKms {
    const AUTHENTICATION: &[Authentication] = &[Authentication::Oci];
    type Response = Response;
    type Metadata = Metadata;

    fn service(block: Self) -> Result<Service, String> {
        let endpoint = block.crypto_endpoint.trim_end_matches('/');
        let url = |verb| format!("{endpoint}/20180608/{verb}");
        let service = Service::new(url("encrypt"), url("decrypt"))
            .with_field("keyId", block.key_id)
            .with_field("encryptionAlgorithm", &block.encryption_algorithm)
            .with_optional_field("keyVersionId", block.key_version_id);
        // Unwrap also uses the block's algorithm, so with AES a forged RSA ciphertext is rejected.
        Ok(match block.encryption_algorithm.as_str() {
            AES => service.symmetric(),
            _ => service,
        })
    }

    fn metadata(_: Self, response: Response) -> Result<Metadata, String> {
        Ok(Metadata {
            ciphertext: response.ciphertext,
            key_version: response.key_version_id,
        })
    }

    fn unwrap(_: Self, metadata: Metadata) -> Result<UnwrapRequest, String> {
        UnwrapRequest::new("ciphertext", metadata.ciphertext)
    }
}

keyhost_guest::export_kms_provider_v2!(OciKms);
