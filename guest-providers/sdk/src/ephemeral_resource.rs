//! The API for ephemeral resources.

use serde::Serialize;

use crate::plugin::read;
use crate::store::{self, Bucket};
use crate::{Adapter, Key, Keys, Plugin, Secret};

pub use crate::bindings::ephemeral_resource::exports::keyhost::plugin::ephemeral_resource as exported;
pub use exported::{Lease, Opened, Output, OutputType, Part};

/// Provides values that last for one operation. Times are Unix times in seconds.
pub trait EphemeralResource: Plugin {
    /// Declares the outputs.
    fn outputs() -> Vec<Output>;

    /// Produces the outputs and starts a lease.
    ///
    /// # Errors
    /// If the outputs cannot be produced.
    fn open(attributes: Self::Attributes, keys: Keys, now: u64) -> Result<Opened, String>;

    /// Extends a lease.
    ///
    /// # Errors
    /// If the lease cannot be extended.
    fn renew(_private: &str, _now: u64) -> Result<Lease, String> {
        Err("there is no lease to renew".to_owned())
    }

    /// Ends a lease. Must also succeed if the lease has already ended.
    ///
    /// # Errors
    /// If the lease may still be active.
    fn close(_private: &str) -> Result<(), String> {
        Ok(())
    }
}

impl Output {
    /// Declares an output.
    pub fn new(name: &str, kind: OutputType, description: &str) -> Self {
        Self {
            name: name.to_owned(),
            kind,
            description: description.to_owned(),
        }
    }

    /// Declares a secret string output. The component sees only handles to its secret parts.
    pub fn secret(name: &str, description: &str) -> Self {
        Self::new(name, OutputType::SecretText, description)
    }
}

impl Opened {
    /// Builds the result of `open`. `values` has a field for each output that is not secret.
    ///
    /// # Errors
    /// If `values` cannot be serialized as JSON.
    pub fn new<const N: usize>(
        values: &impl Serialize,
        secrets: [(&str, Vec<Part>); N],
        lease: Lease,
    ) -> Result<Self, String> {
        let secrets = secrets.into_iter();
        Ok(Self {
            values: serde_json::to_string(values).map_err(|error| error.to_string())?,
            secrets: secrets
                .map(|(name, parts)| (name.to_owned(), parts))
                .collect(),
            lease,
        })
    }
}

impl Lease {
    /// A lease that needs no renewal and never expires.
    pub fn endless() -> Self {
        Self {
            private: String::new(),
            renew_at: None,
            ends_at: None,
        }
    }
}

impl From<Secret> for Part {
    fn from(secret: Secret) -> Self {
        Self::Secret(secret)
    }
}

impl From<String> for Part {
    fn from(text: String) -> Self {
        Self::Text(text)
    }
}

/// Opens the component's own key-value bucket. The component needs the `storage` grant.
///
/// # Errors
/// If the bucket cannot be opened.
pub fn open_bucket() -> Result<Bucket, String> {
    Ok(store::open("default")?)
}

impl From<store::Error> for String {
    fn from(error: store::Error) -> Self {
        format!("storage error: {error:?}")
    }
}

impl<R: EphemeralResource> exported::Guest for Adapter<R> {
    fn outputs() -> Vec<Output> {
        crate::log_panics();
        R::outputs()
    }

    fn open(attributes: String, keys: Vec<(String, Key)>, now: u64) -> Result<Opened, String> {
        crate::log_panics();
        R::open(read(&attributes)?, Keys(keys), now)
    }

    fn renew(private: String, now: u64) -> Result<Lease, String> {
        crate::log_panics();
        R::renew(&private, now)
    }

    fn close(private: String) -> Result<(), String> {
        crate::log_panics();
        R::close(&private)
    }
}

/// Exports a type that implements [`EphemeralResource`] as this component's
/// ephemeral resource.
#[macro_export]
macro_rules! export_ephemeral_resource {
    ($resource:ty) => {
        type Exported = $crate::Adapter<$resource>;
        $crate::bindings::plugin::export!(Exported with_types_in $crate::bindings::plugin);
        $crate::bindings::ephemeral_resource::export!(
            Exported with_types_in $crate::bindings::ephemeral_resource
        );
    };
}
