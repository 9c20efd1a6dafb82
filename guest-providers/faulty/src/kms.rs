//! A correct KMS provider with hooks that introduce one fault.

#![allow(deprecated)]

use core::marker::PhantomData;

use keyhost_guest::kms::{KmsProvider, segment};
use keyhost_guest::{Descriptor, Plugin};

pub use keyhost_guest::Attribute;
pub use keyhost_guest::kms::{Service, UnwrapRequest};
pub use serde_json::{Value, json};

/// A deviation from the correct provider.
pub trait KmsFault: 'static {
    /// The authentication scheme.
    const AUTHENTICATION: &str = "bearer";

    /// Declares an attribute in addition to those of the correct provider.
    fn attribute() -> Option<Attribute> {
        None
    }

    /// Changes the description of the wrap and unwrap requests.
    fn service(_: &mut Service) {}

    /// Converts a wrap response into metadata.
    fn metadata(response: Value) -> Result<Value, String> {
        let ciphertext = response["ciphertext"].as_str().ok_or("no ciphertext")?;
        Ok(json!({ "ciphertext": ciphertext }))
    }

    /// Changes an unwrap request.
    fn unwrap(_: &mut UnwrapRequest) {}

    /// Changes an unwrap request, with access to the stored metadata.
    fn use_metadata(_: &mut UnwrapRequest, _metadata: &Value) {}

    /// Receives everything that the host passes to the component, for example to log it.
    fn observe(_: &Value) {}
}

/// The provider with the fault `F`.
pub struct Sample<F>(PhantomData<F>);

impl<F: KmsFault> Plugin for Sample<F> {
    type Attributes = Value;

    fn describe() -> Descriptor {
        let attributes = ["address", "key_name"]
            .map(|name| Attribute::string(name, "Part of the URL.").required());
        Descriptor {
            id: "sample".to_owned(),
            version: "1.0.0".to_owned(),
            attributes: attributes.into_iter().chain(F::attribute()).collect(),
        }
    }
}

impl<F: KmsFault> KmsProvider for Sample<F> {
    const AUTHENTICATION: &str = F::AUTHENTICATION;
    type Response = Value;
    type Metadata = Value;

    fn service(block: Value) -> Result<Service, String> {
        F::observe(&block);
        let address = block["address"].as_str().unwrap_or_default();
        let key = segment("key_name", block["key_name"].as_str().unwrap_or_default())?;
        let url = |verb| format!("{address}/keys/{key}/{verb}");
        let mut service = Service::new(url("encrypt"), url("decrypt"));
        F::service(&mut service);
        Ok(service)
    }

    fn metadata(block: Value, response: Value) -> Result<Value, String> {
        F::observe(&json!([block, response]));
        F::metadata(response)
    }

    fn unwrap(block: Value, metadata: Value) -> Result<UnwrapRequest, String> {
        F::observe(&json!([block, metadata]));
        let ciphertext = metadata["ciphertext"].as_str().unwrap_or_default();
        let mut request = UnwrapRequest::new("ciphertext", ciphertext.to_owned())?;
        F::unwrap(&mut request);
        F::use_metadata(&mut request, &metadata);
        Ok(request)
    }
}

/// Exports a KMS provider in which the given items override those of [`KmsFault`].
#[macro_export]
macro_rules! kms_fault {
    ($($item:tt)*) => {
        use $crate::kms::*;

        struct This;

        #[allow(deprecated)]
        impl KmsFault for This {
            $($item)*
        }

        #[allow(deprecated)]
        const _: () = {
            keyhost_guest::export_kms_provider!(Sample<This>);
        };
    };
}
