use std::collections::BTreeMap;

use keyhost_providers::metadata::{Purpose, StoredMetadata};
use keyhost_secrets::secret::Secret;
use keyhost_states::envelope::Contents;
use keyhost_states::external_key_provider::metadata::unwrap;
use serde::Serialize;
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use crate::cli::{Global, Provide, Search};
use crate::error::{Context, Result, bail};
use crate::files;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

#[derive(Serialize)]
struct Response {
    address: String,
    encryption_key: Key,
    decryption_key: Option<Key>,
    /// The metadata in the form in which it is stored.
    metadata: BTreeMap<String, Box<RawValue>>,
}

#[derive(Serialize)]
struct Key {
    /// The key's length in bytes.
    length: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    hex: Option<Zeroizing<String>>,
}

/// Runs a key provider, and prints the key lengths and metadata as JSON. The keys themselves are
/// printed only with `--reveal`.
pub(crate) fn run(global: &Global, command: &Provide) -> Result<()> {
    let purpose = purpose(command)?;
    let global = Global {
        logs_service_entries: true,
        ..global.searching(Search::Provider(command.address.to_string()))
    };
    let config = global.load_config()?;
    let providers = global.key_providers(&config);

    if command.explain {
        let (encryption_key, decryption_key) = providers.explain(&command.address, &purpose)?;
        let mut text = format!("encryption key  {encryption_key}\n");
        if let Some(derivation) = decryption_key {
            text += &format!("decryption key  {derivation}\n");
        }
        return files::print(text);
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "this command exists to show a key"
    )]
    let output = providers.provide(&command.address, &purpose)?;
    let metadata = output
        .metadata
        .into_iter()
        .map(|(key, text)| Ok((key, RawValue::from_string(text)?)))
        .collect::<Result<_>>()?;

    let key = |secret: &Secret| Key {
        length: secret.len(),
        hex: command
            .reveal
            .then(|| Zeroizing::new(hex::encode(secret.expose()))),
    };
    files::print_json(&Response {
        address: command.address.to_string(),
        encryption_key: key(&output.keys.encryption_key),
        decryption_key: output.keys.decryption_key.as_ref().map(key),
        metadata,
    })
}

fn purpose(command: &Provide) -> Result<Purpose> {
    if let Some(path) = &command.state {
        let contents = Contents::of(files::read(path)?)
            .with_context(|| format!("{} cannot be used", files::shown(path)))?;
        return match contents {
            Contents::Encrypted(envelope) => {
                let (stored, _) = unwrap(envelope.metadata);
                Ok(Purpose::Decrypt(stored))
            }
            Contents::Plain(..) => bail!("{} is not encrypted", files::shown(path)),
        };
    }

    let Some(path) = &command.metadata else {
        return Ok(Purpose::Encrypt);
    };

    let bytes = files::read(path)?;
    let bytes = bytes.trim_prefix(BYTE_ORDER_MARK);
    let invalid_metadata = || {
        format!(
            "{} is not a JSON object that maps metadata keys to metadata",
            files::shown(path)
        )
    };
    let mut stored: BTreeMap<String, Box<RawValue>> =
        serde_json::from_slice(bytes).with_context(invalid_metadata)?;

    // Also accept the whole output of `keyhost provide`, which has the metadata in its `metadata`
    // field.
    if stored.contains_key("address")
        && let Some(metadata) = stored.remove("metadata")
    {
        stored = serde_json::from_str(metadata.get()).with_context(invalid_metadata)?;
    }

    let stored: StoredMetadata = stored
        .into_iter()
        .map(|(key, value)| (key, metadata_json(&value)))
        .collect();
    Ok(Purpose::Decrypt(stored))
}

/// Accepts metadata as JSON, or as a string that contains JSON.
fn metadata_json(value: &RawValue) -> String {
    serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned())
}
