//! Asks a key provider for keys, and compares them without deriving them.

use std::sync::Arc;

use keyhost::key_provider::KeyError;
use keyhost::key_provider::metadata::{self, MetadataError};
use keyhost::lone_component::{DerivedKeys, Outline, Provided};
use keyhost_secrets::sha256::Digest;

use super::{Call, Refusal, Response, Written};
use crate::generator::request::ObservedRequest;

/// The number of instructions that costs as much as one more call.
const FUEL_PER_UNIT: u64 = 20_000_000;

/// The number of PBKDF2 iterations that costs as much as one more call.
const WORK_PER_UNIT: u64 = 20_000;

/// The size of a recipe that costs as much as one more call, because the suite keeps it in memory.
const BYTES_PER_UNIT: u64 = 32 << 10;

/// How a key is obtained.
#[derive(Clone, PartialEq)]
pub(crate) enum KeySource {
    /// The host derives it.
    Recipe(Recipe),
    /// A service returns it.
    ObservedRequest(ObservedRequest),
}

/// A key that the host has not computed.
#[derive(Clone)]
pub(crate) struct Recipe {
    outline: Arc<Outline>,
    provided: Arc<Provided>,
    secrets: Option<Digest>,
}

/// Whether two recipes give the same key.
impl PartialEq for Recipe {
    fn eq(&self, other: &Self) -> bool {
        let own = self.outline();
        let others = other.outline();

        // Bytes that a component computed may equal the result of any recipe.
        let must_compute =
            (own.has_chosen_bytes || others.has_chosen_bytes) && own.length == others.length;
        own.digest == others.digest || must_compute && self.has_same_bytes(other)
    }
}

impl Recipe {
    pub(crate) fn outline(&self) -> &Outline {
        &self.outline
    }

    /// Why the host would refuse to encrypt with the key.
    pub(crate) fn weakness(&self) -> Option<String> {
        self.provided.weakness()
    }

    /// Says how another key differs from this one, for the user.
    pub(crate) fn difference(&self, other: &Self) -> String {
        let own = self.provided.explain();
        let others = other.provided.explain();
        if own != others {
            return format!("the key is derived as ({others}) instead of ({own})");
        }

        let own = self.outline.length;
        let others = other.outline.length;
        if own != others {
            return format!("the key has {others} bytes instead of {own}");
        }

        "the key is different".to_owned()
    }

    /// Whether the component read and supplied the same secrets for both keys.
    pub(crate) fn has_same_secrets(&self, other: &Self) -> bool {
        self.secrets == other.secrets
    }

    fn has_same_bytes(&self, other: &Self) -> bool {
        let derived = DerivedKeys::default();
        match (self.provided.key(&derived), other.provided.key(&derived)) {
            (Ok(own), Ok(others)) => own == others,
            _ => false,
        }
    }

    /// Whether the recipes differ in a cost, a hash or a length, and not in what the key is for.
    pub(crate) fn differs_in_parameters(&self, other: &Self) -> bool {
        let own = self.outline();
        let others = other.outline();

        let labels = |outline: &Outline| -> Vec<Vec<u8>> {
            outline
                .derivations
                .iter()
                .filter_map(|kdf| kdf.algorithm.info().map(<[u8]>::to_vec))
                .collect()
        };
        let parameters = |outline: &Outline| -> Vec<_> {
            // Only a key that may encrypt is known to have a random salt rather than a label.
            let salt = |salt: &[u8]| outline.meets_minimums.then_some(salt.len());
            outline
                .derivations
                .iter()
                .map(|kdf| (kdf.algorithm.clone(), kdf.length, salt(&kdf.salt)))
                .collect()
        };

        labels(own) == labels(others)
            && (own.length != others.length || parameters(own) != parameters(others))
    }
}

/// Returns `None` if the component failed or trapped because its request did.
fn provide(call: &Call<'_>, stored: Option<&str>) -> Result<Option<Recipe>, Refusal> {
    let provided = match call.run(|| call.lone().provide(&call.settings, stored)) {
        Ok(provided) => provided,
        Err(Refusal::Failed(message)) if call.request().is_some() => {
            call.recorder.remark([message]);
            return Ok(None);
        }
        // Many providers do not handle that error, and the trap must not exempt them from the checks.
        Err(Refusal::Trap(message)) if call.request().is_some() => {
            call.recorder.trap(message);
            return Ok(None);
        }
        Err(refusal) => return Err(refusal),
    };

    let outline = provided.outline();
    // Only a component that reveals a key makes the host derive it.
    let work = if call.probe.sees_secrets() {
        outline.work
    } else {
        0
    };
    let size = outline.size as u64 / BYTES_PER_UNIT;
    call.probe
        .spend(provided.usage.fuel / FUEL_PER_UNIT + work / WORK_PER_UNIT + size);

    Ok(Some(Recipe {
        outline: Arc::new(outline),
        provided: Arc::new(provided),
        secrets: call.recorder.secrets(),
    }))
}

pub(super) fn write(call: &Call<'_>) -> Result<Response, Refusal> {
    let Some(recipe) = provide(call, None)? else {
        return Ok(call.response("", None));
    };
    if let Some((one, other)) = recipe.outline().unequal_lengths {
        return Err(Refusal::Failed(KeyError::Lengths(one, other).to_string()));
    }

    let metadata = recipe.provided.metadata.clone();
    if let Some(text) = &metadata
        && let Err(error @ MetadataError::Limit { .. }) =
            metadata::check("of the new key", text, call.component.limits())
    {
        return Err(Refusal::Limit(error.to_string()));
    }

    let digest = recipe.outline().digest.to_string();
    let key = KeySource::Recipe(recipe);
    Ok(call.response(&digest, Some(Written { metadata, key })))
}

pub(super) fn read(call: &Call<'_>, metadata: Option<&str>) -> Result<KeySource, Refusal> {
    Ok(match provide(call, metadata)? {
        Some(recipe) => KeySource::Recipe(recipe),
        None => KeySource::ObservedRequest(call.request().unwrap_or_default()),
    })
}
