//! Random bytes: the operating system's or, to judge a component, always the same.

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::CryptoError;

/// Where random bytes come from: the operating system, or a generator that repeats itself.
#[derive(Debug)]
pub struct Random(Option<StdRng>);

impl Random {
    /// The generator of a seed, or the operating system's.
    pub fn new(seed: Option<u64>) -> Self {
        Self(seed.map(StdRng::seed_from_u64))
    }

    /// Random bytes.
    ///
    /// # Errors
    /// [`CryptoError::InvalidParameter`] when the operating system has none.
    pub fn bytes(&mut self, length: usize) -> Result<Vec<u8>, CryptoError> {
        let Some(generator) = &mut self.0 else {
            return bytes(length);
        };
        let mut bytes = vec![0; length];
        generator.fill_bytes(&mut bytes);
        Ok(bytes)
    }
}

/// Random bytes of the operating system.
///
/// # Errors
/// [`CryptoError::InvalidParameter`] when it has none.
pub fn bytes(length: usize) -> Result<Vec<u8>, CryptoError> {
    let mut bytes = vec![0; length];
    getrandom::fill(&mut bytes).map_err(|error| {
        CryptoError::InvalidParameter(format!(
            "the system's random number generator failed: {error}"
        ))
    })?;
    Ok(bytes)
}
