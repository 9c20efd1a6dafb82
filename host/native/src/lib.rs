//! Key providers that need what components do not get: credentials, files or the network.
//! Each is a feature, and a module of its own.

// Each feature uses only some of the shared helpers.
#![cfg_attr(
    not(all(feature = "age", feature = "aws_kms", feature = "openbao")),
    allow(dead_code)
)]

pub mod cloud;
mod files;
mod provider;
mod recipient;

#[cfg(feature = "age")]
pub mod age;
#[cfg(feature = "aws_kms")]
mod aws_kms;
#[cfg(any(feature = "aws_kms", feature = "openbao"))]
mod duration;
#[cfg(feature = "openbao")]
mod openbao;
#[cfg(feature = "http")]
mod remote;

pub use provider::{Error, KeyProvider, Native, NewKey, Result, Settings};
pub use recipient::Recipient;

/// All of them, by name.
pub static ALL: &[Native] = &[
    #[cfg(feature = "age")]
    age::NATIVE,
    #[cfg(feature = "aws_kms")]
    aws_kms::NATIVE,
    #[cfg(feature = "openbao")]
    openbao::NATIVE,
];

/// The key provider of a type.
pub fn named(name: &str) -> Option<&'static Native> {
    ALL.iter().find(|native| native.name == name)
}

#[cfg(test)]
mod tests {
    #[test]
    fn all_describe_themselves_as_components_do() {
        for native in super::ALL {
            assert_eq!(native.describe().check(), Ok(()), "{}", native.name);
        }
    }
}
