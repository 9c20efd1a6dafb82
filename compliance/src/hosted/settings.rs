//! Decodes a test case's configuration with this host's decoder.

use std::collections::BTreeMap;
use std::path::Path;

use crate::subject::{Failure, FailureKind, Keys, Settings, Syntax};
use keyhost::lone_component::Settings as HostSettings;
use keyhost_config::Config;
use keyhost_config::decode::{Decoded, KeySource};
use keyhost_config::inputs::Inputs;
use keyhost_config::source::{ConfigError, Source};
use keyhost_config::syntax::Syntax as HostSyntax;
use keyhost_policy::descriptor::Descriptor;
use keyhost_policy::kind::PluginKind;
use keyhost_secrets::secret::{KeyPair, Secret};

use super::calls::failed;

/// Decodes a block. References to other key providers resolve to the case file's `keys`.
pub(super) fn decode(
    kind: PluginKind,
    descriptor: &Descriptor,
    syntax: Syntax,
    block: &str,
    keys: &BTreeMap<String, Keys>,
) -> Result<Settings, Failure> {
    let config = config(kind, syntax, block);
    let decoded = config.and_then(|config| decode_block(&config, kind, descriptor));
    let decoded = decoded.map_err(failed(FailureKind::Parsing))?;
    let secrets = decoded.secrets.iter();
    let secrets = secrets.map(|(name, secret)| (name.clone(), secret.expose().to_vec()));
    let keys = decoded.keys.into_iter().map(|(name, source)| {
        let keys = match source {
            KeySource::Literal(KeyPair {
                encryption_key,
                decryption_key,
            }) => Keys {
                encryption_key: encryption_key.expose().to_vec(),
                decryption_key: decryption_key.map(|key| key.expose().to_vec()),
            },
            KeySource::Provider(address) => {
                let missing = || format!("the case file has no keys for {address}");
                let keys = keys.get(&address.to_string()).ok_or_else(missing);
                keys.map_err(failed(FailureKind::Parsing))?.clone()
            }
        };
        Ok((name, keys))
    });
    Ok(Settings {
        secrets: secrets.collect(),
        keys: keys.collect::<Result<_, _>>()?,
        attributes: decoded.attributes,
    })
}

/// Parses a configuration that contains only a case's block.
fn config(kind: PluginKind, syntax: Syntax, block: &str) -> Result<Config, ConfigError> {
    let text = match (kind, syntax) {
        (PluginKind::KeyProvider, Syntax::Hcl) => format!("encryption {{\n{block}\n}}\n"),
        (PluginKind::KeyProvider, Syntax::Json) => format!("{{\"encryption\": {block}\n}}"),
        _ => block.to_owned(),
    };
    let syntax = match syntax {
        Syntax::Hcl => HostSyntax::Hcl,
        Syntax::Json => HostSyntax::Json,
    };
    let inputs = Inputs {
        is_foreign: true,
        ..Inputs::default()
    };
    let source = Source::new("case".to_owned(), text);
    Config::parse(source, syntax, Path::new("."), &inputs)
}

/// Decodes the block that configures the component.
fn decode_block(
    config: &Config,
    kind: PluginKind,
    descriptor: &Descriptor,
) -> Result<Decoded, ConfigError> {
    let (id, block) = (&descriptor.id, kind.block());
    let address = config.addresses(kind).find(|address| address.kind() == id);
    let missing = || ConfigError::new(format!("there is no {block} \"{id}\" block"));
    config.decode_alone(address.ok_or_else(missing)?, descriptor)
}

/// Converts the suite's settings to the host's.
pub(crate) fn host_settings(settings: &Settings) -> HostSettings {
    let secret = |bytes: &Vec<u8>| Secret::new(bytes.clone());
    let secrets = settings.secrets.iter();
    let keys = settings.keys.iter().map(|(name, keys)| {
        let pair = KeyPair {
            encryption_key: secret(&keys.encryption_key),
            decryption_key: keys.decryption_key.as_ref().map(secret),
        };
        (name.clone(), pair)
    });
    HostSettings {
        attributes: settings.attributes.clone(),
        secrets: secrets
            .map(|(name, bytes)| (name.clone(), secret(bytes)))
            .collect(),
        keys: keys.collect(),
    }
}
