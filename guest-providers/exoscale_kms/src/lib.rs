//! A key provider that wraps data keys with Exoscale KMS.

use base64::prelude::{BASE64_STANDARD, Engine};
use keyhost_guest::kms::v2::{
    Authentication, Ciphertext, KmsProvider, Service, UnwrapRequest, segment,
};
use keyhost_guest::{Attribute, Descriptor, Plugin};

#[derive(serde::Deserialize)]
struct ExoscaleKms {
    zone: String,
    key_id: String,
    #[serde(default)]
    encryption_context: String,
}

impl Plugin for ExoscaleKms {
    type Attributes = Self;

    fn describe() -> Descriptor {
        Descriptor {
            id: "exoscale_kms".to_owned(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            attributes: vec![
                Attribute::string("zone", "The key's zone, such as ch-gva-2.").required(),
                Attribute::string("key_id", "The key's UUID.").required(),
                Attribute::string(
                    "encryption_context",
                    "Base64 data to bind to the wrapped key. It is needed to decrypt.",
                ),
            ],
        }
    }

    fn check(block: &Self) -> Result<(), String> {
        // The zone becomes part of the host name, so a `.` or `/` in it could select another host.
        let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
        if block.zone.is_empty() || !block.zone.bytes().all(is_allowed) {
            return Err("zone must be the name of a zone, such as ch-gva-2".to_owned());
        }
        let decoded = BASE64_STANDARD.decode(&block.encryption_context);
        decoded.map_err(|_| "encryption_context is not valid base64")?;
        Ok(())
    }
}

impl KmsProvider for ExoscaleKms {
    const AUTHENTICATION: &[Authentication] = &[Authentication::Exoscale];
    type Response = Ciphertext;
    type Metadata = Ciphertext;

    fn service(block: Self) -> Result<Service, String> {
        let zone = &block.zone;
        let key = segment("key_id", &block.key_id)?;
        let url = |verb| format!("https://api-{zone}.exoscale.com/v2/kms-key/{key}/{verb}");
        let context = Some(&block.encryption_context).filter(|context| !context.is_empty());
        // Exoscale's API reference allows both operations only on symmetric keys.
        Ok(Service::new(url("encrypt"), url("decrypt"))
            .with_optional_field("encryption-context", context)
            .symmetric())
    }

    fn metadata(_: Self, response: Ciphertext) -> Result<Ciphertext, String> {
        Ok(response)
    }

    fn unwrap(_: Self, metadata: Ciphertext) -> Result<UnwrapRequest, String> {
        UnwrapRequest::new("ciphertext", metadata.ciphertext)
    }
}

keyhost_guest::export_kms_provider_v2!(ExoscaleKms);
