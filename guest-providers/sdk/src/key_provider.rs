//! The API for key providers.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::plugin::read;
use crate::{Adapter, Key, Keys, Plugin};
use exported::Provided;

pub use crate::bindings::key_provider::exports::keyhost::plugin::key_provider as exported;
pub use exported::Error;

/// A source of keys.
pub trait KeyProvider: Plugin {
    /// The metadata to store with the encrypted data: [`NoMetadata`], or a type that serde
    /// converts to and from a JSON object.
    type Metadata: Metadata;

    /// Returns a key, and the metadata needed to derive it again.
    ///
    /// If `stored` is given, returns the same key as the call that produced that metadata. `stored`
    /// has been deserialized but not authenticated, so an attacker may have written it.
    ///
    /// # Errors
    /// [`Error::InvalidMetadata`] if the stored metadata is corrupt or belongs to another
    /// provider, and [`Error::KeyProviderFailure`] for any other failure.
    fn provide(
        attributes: Self::Attributes,
        keys: Keys,
        stored: Option<Self::Metadata>,
    ) -> Result<(Key, Self::Metadata), Error>;
}

/// Metadata that is stored with the encrypted data. Implemented for every type with serde's
/// `Serialize` and `Deserialize`.
pub trait Metadata: Sized {
    /// Parses untrusted metadata.
    ///
    /// # Errors
    /// If the metadata is invalid.
    fn read(text: &str) -> Result<Self, String>;

    /// Returns the JSON to store, or `None` if there is no metadata.
    ///
    /// # Errors
    /// If serialization fails.
    fn write(&self) -> Result<Option<String>, String>;
}

impl<T: Serialize + DeserializeOwned> Metadata for T {
    fn read(text: &str) -> Result<Self, String> {
        read(text)
    }

    fn write(&self) -> Result<Option<String>, String> {
        serde_json::to_string(self)
            .map(Some)
            .map_err(|error| error.to_string())
    }
}

/// The metadata of a key provider that needs none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NoMetadata;

impl Metadata for NoMetadata {
    fn read(_: &str) -> Result<Self, String> {
        Ok(Self)
    }

    fn write(&self) -> Result<Option<String>, String> {
        Ok(None)
    }
}

impl<P: KeyProvider> exported::Guest for Adapter<P> {
    fn provide(
        attributes: String,
        keys: Vec<(String, Key)>,
        metadata: Option<String>,
    ) -> Result<Provided, Error> {
        crate::log_panics();
        let stored = metadata.map(|text| P::Metadata::read(&text).map_err(Error::InvalidMetadata));
        let (key, kept) = P::provide(read(&attributes)?, Keys(keys), stored.transpose()?)?;
        let metadata = kept.write()?;
        Ok(Provided { key, metadata })
    }
}

/// Exports a type that implements [`KeyProvider`] as this component's key
/// provider.
#[macro_export]
macro_rules! export_key_provider {
    ($provider:ty) => {
        type Exported = $crate::Adapter<$provider>;
        $crate::bindings::plugin::export!(Exported with_types_in $crate::bindings::plugin);
        $crate::bindings::key_provider::export!(
            Exported with_types_in $crate::bindings::key_provider
        );
    };
}

impl Error {
    /// [`Error::InvalidMetadata`] from any message.
    pub fn invalid_metadata(message: impl ToString) -> Self {
        Self::InvalidMetadata(message.to_string())
    }

    /// [`Error::KeyProviderFailure`] from any message.
    pub fn failure(message: impl ToString) -> Self {
        Self::KeyProviderFailure(message.to_string())
    }
}

impl From<String> for Error {
    fn from(message: String) -> Self {
        Self::KeyProviderFailure(message)
    }
}
