//! A correct ephemeral resource with hooks that introduce one fault.

use keyhost_guest::ephemeral_resource::{Lease, Opened, Output, OutputType, Part, open_bucket};
use keyhost_guest::handles::random_bytes;
use keyhost_guest::outputs::{Encoding, random};
use keyhost_guest::{Attribute, Descriptor, Key};
use serde_json::json;

/// The lifetime of a lease without renewal, in seconds.
pub const LIFETIME: u64 = 60;

/// The maximum lifetime of a lease, including renewals, in seconds.
pub const MAXIMUM_LIFETIME: u64 = 600;

/// The resource's functions. The defaults are correct, and a guest overrides one with a fault.
pub trait EphemeralMisbehaviour: 'static {
    /// Builds the secret output `token`.
    fn token(_: &Key) -> Vec<Part> {
        vec![random(16, Encoding::Hex).into()]
    }

    /// Produces the outputs and starts a lease.
    ///
    /// # Errors
    /// As for [`keyhost_guest::EphemeralResource::open`].
    fn open(key: &Key, now: u64) -> Result<Opened, String> {
        let values = json!({ "id": "lease" });
        Opened::new(&values, [("token", Self::token(key))], begin(now)?)
    }

    /// Extends a lease.
    ///
    /// # Errors
    /// As for [`keyhost_guest::EphemeralResource::renew`].
    fn renew(private: &str, now: u64) -> Result<Lease, String> {
        renew(private, now)
    }

    /// Ends a lease.
    ///
    /// # Errors
    /// As for [`keyhost_guest::EphemeralResource::close`].
    fn close(private: &str) -> Result<(), String> {
        close(private)
    }
}

/// Starts a lease with a random ID.
///
/// # Errors
/// If the storage is unavailable.
pub fn begin(now: u64) -> Result<Lease, String> {
    let id: String = random_bytes(8)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let end = now + MAXIMUM_LIFETIME;
    open_bucket()?.set(&id, end.to_string().as_bytes())?;
    Ok(lease(&id, now, end))
}

/// Extends an active lease.
///
/// # Errors
/// If the lease has ended, or `private` is not a lease ID.
pub fn renew(private: &str, now: u64) -> Result<Lease, String> {
    let end = open_bucket()?.get(id(private)?)?;
    let end = end.and_then(|end| String::from_utf8(end).ok()?.parse().ok());
    match end {
        Some(end) if now < end => Ok(lease(private, now, end)),
        _ => Err("the lease has ended".to_owned()),
    }
}

/// Ends a lease.
///
/// # Errors
/// If `private` is not a lease ID, or the storage is unavailable.
pub fn close(private: &str) -> Result<(), String> {
    Ok(open_bucket()?.delete(id(private)?)?)
}

fn id(private: &str) -> Result<&str, String> {
    match private.len() == 16 && private.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        true => Ok(private),
        false => Err("the private state belongs to another resource".to_owned()),
    }
}

/// Builds the lease for the host. `end` is the Unix time at which renewals stop.
pub fn lease(id: &str, now: u64, end: u64) -> Lease {
    let next = now + LIFETIME;
    Lease {
        private: id.to_owned(),
        renew_at: (next < end).then_some(next),
        ends_at: Some(next),
    }
}

/// The descriptor of the sample resource without any fault.
pub fn descriptor() -> Descriptor {
    Descriptor {
        id: "sample_ephemeral".to_owned(),
        version: "1.0.0".to_owned(),
        attributes: vec![Attribute::key_provider("key", "The key.").required()],
    }
}

/// The correct resource's outputs.
pub fn outputs() -> Vec<Output> {
    vec![
        Output::new("id", OutputType::String, "A name."),
        Output::secret("token", "The token."),
    ]
}

/// Exports an ephemeral resource in which the given functions override those of
/// [`EphemeralMisbehaviour`].
#[macro_export]
macro_rules! faulty_ephemeral {
    ($($function:item)*) => {
        struct Faulty;

        impl $crate::ephemeral::EphemeralMisbehaviour for Faulty {
            $($function)*
        }

        impl ::keyhost_guest::Plugin for Faulty {
            type Attributes = $crate::Nothing;

            fn describe() -> ::keyhost_guest::Descriptor {
                $crate::ephemeral::descriptor()
            }
        }

        impl ::keyhost_guest::EphemeralResource for Faulty {
            fn outputs() -> Vec<::keyhost_guest::ephemeral_resource::Output> {
                $crate::ephemeral::outputs()
            }

            fn open(
                _: $crate::Nothing,
                mut keys: ::keyhost_guest::Keys,
                now: u64,
            ) -> Result<::keyhost_guest::ephemeral_resource::Opened, String> {
                let key = keys.take("key")?;
                <Self as $crate::ephemeral::EphemeralMisbehaviour>::open(&key, now)
            }

            fn renew(
                private: &str,
                now: u64,
            ) -> Result<::keyhost_guest::ephemeral_resource::Lease, String> {
                <Self as $crate::ephemeral::EphemeralMisbehaviour>::renew(private, now)
            }

            fn close(private: &str) -> Result<(), String> {
                <Self as $crate::ephemeral::EphemeralMisbehaviour>::close(private)
            }
        }

        ::keyhost_guest::export_ephemeral_resource!(Faulty);
    };
}
