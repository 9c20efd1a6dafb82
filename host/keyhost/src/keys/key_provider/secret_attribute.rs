//! Reads secret attributes into the derivation graph. Components receive only handles to them.

use keyhost_policy::descriptor::{AttributeType, Descriptor};
use keyhost_secrets::crypto::encoding;
use keyhost_secrets::secret::Secret;

use super::graph::{DerivationGraph, KeyHandle};
use super::weakness::MINIMUM_LENGTH;

/// The longest key, in bytes.
const MAXIMUM_KEY_LENGTH: usize = 1 << 10;

/// Reads the secrets of a block. `describe` returns an attribute's name for messages. An error
/// holds the attribute's name and the problem, but no part of the value.
pub(crate) fn read_all(
    graph: &mut DerivationGraph,
    descriptor: &Descriptor,
    secrets: &[(String, Secret)],
    describe: impl Fn(&str) -> String,
) -> Result<Vec<(String, KeyHandle)>, (String, String)> {
    let mut keys = Vec::new();
    for (name, text) in secrets {
        let Some(attribute) = descriptor.attribute(name) else {
            continue;
        };
        let key = read(graph, attribute.kind, text, describe(name));
        keys.push((
            name.clone(),
            key.map_err(|problem| (name.clone(), problem))?,
        ));
    }
    Ok(keys)
}

fn read(
    graph: &mut DerivationGraph,
    kind: AttributeType,
    text: &Secret,
    name: String,
) -> Result<KeyHandle, String> {
    if kind == AttributeType::Passphrase {
        if text.is_empty() {
            return Err("is empty".to_owned());
        }
        if text.len() < MINIMUM_LENGTH {
            return Err(format!("must be at least {MINIMUM_LENGTH} bytes"));
        }
        return Ok(graph.add_passphrase(text.clone(), name));
    }
    let key = encoding::decode_hex(text).map_err(|error| format!("is not hexadecimal: {error}"))?;
    match key.len() {
        0 => Err("is empty".to_owned()),
        length if length > MAXIMUM_KEY_LENGTH => {
            Err(format!("is longer than {MAXIMUM_KEY_LENGTH} bytes"))
        }
        _ => Ok(graph.add_key(key, name)),
    }
}
