//! The message of each error.

use keyhost_secrets::message::{Explain, Message, message};

use super::Error;
use crate::keys::key_provider::metadata::{MetadataError, listed};

const CHECK_ACCESS: &str =
    "check that you may decrypt with this key provider, and that it supports all of its settings";

impl Explain for Error {
    fn explain(&self) -> Message {
        match self {
            Self::Config(error) => error.explain(),
            Self::Attribute(error) => Message::new(error),
            Self::Refused { place, cause } => message!("{place}: ", then = cause),
            Self::Engine(error) => Message::new(error),
            Self::Unusable { user, cause } => message!("{user} cannot be used", cause = cause),
            Self::Call {
                user,
                action,
                cause,
            } => message!("{user} failed to {action}", cause = cause),
            Self::Ended { user } => message!(
                "{user} expired while its values were in use",
                help = "give it a longer lifetime"
            ),
            Self::Lease(text) => Message::parse(text),
            Self::Contract { address, breach } => message!(
                "the component \"{}\" violated the contract for {address}",
                address.kind(),
                cause = Message::parse(breach)
            ),
            Self::Metadata { address, cause } => message!("{address}: ", then = cause),
            Self::Weak { address, weakness } => message!(
                "the key from the component \"{}\" for {address} may not encrypt new data\n  {weakness}",
                address.kind()
            ),
            Self::PublicKeys(address) => message!(
                "{address} cannot protect the store\n  anyone with its public keys could replace the store's key",
                help = "use a passphrase or a symmetric KMS key in the storage block's method"
            ),
            Self::Native { address, cause } => message!("{address}: ", then = cause),
            Self::Key { address, cause } => {
                message!("cannot compute the key for {address}", cause = cause)
            }
            Self::ChangedKey { address } => message!(
                "the key of {address} has changed",
                help = "restore the old passphrase, or use the new one in a key provider with another name"
            ),
            Self::Storage(error) => error.explain(),
            Self::StorageKey(cause) => message!(
                "cannot decrypt the store's key, which may belong to another configuration",
                cause = cause
            ),
            Self::DamagedStorage => message!(
                "the store's key is damaged",
                help = "restore the store from a backup, or delete it and store the tokens again"
            ),
            Self::Token { host, problem } => message!(
                "the token for {host} cannot be ",
                then = Message::parse(problem)
            ),
            Self::Envelope(error) => error.explain(),
            Self::Plain => message!(
                "the file is not encrypted, and the configuration has no unencrypted method",
                help = "encrypt it with `keyhost state encrypt`, or add an `unencrypted` fallback"
            ),
            Self::Method(text) => Message::parse(text),
            Self::Closed {
                attempts,
                metadata_keys,
            } => explain_attempts(attempts, metadata_keys),
            Self::NoKey { method, cause } => message!("{method} has no key", cause = cause),
            Self::Seal { method, cause } => {
                message!("{method} failed to encrypt", cause = Message::parse(cause))
            }
            Self::Unproven { method } => message!("{method} cannot decrypt what it just encrypted"),
            Self::Other { message, .. } => message.clone(),
            #[allow(deprecated)]
            Self::Run { message, .. } => Message::parse(message),
            Self::Unrecoverable(cause) => message!(
                "refusing to encrypt with a key that you cannot recover",
                cause = cause
            )
            .or_help(Some(CHECK_ACCESS)),
            Self::Recovery(cause) => message!("recovery failed", cause = Message::parse(cause)),
            Self::Unit(error) => error.explain(),
            Self::Tofu(error) => error.explain(),
            Self::Rekey(error) => error.explain(),
            Self::Team(error) => error.explain(),
        }
    }
}

fn explain_attempts(attempts: &[(String, Error)], keys: &[String]) -> Message {
    let causes = (attempts.iter()).map(|(method, error)| message!("{method}: ", then = error));
    let message = message!("no configured method can decrypt the data", causes = causes);
    let lists_keys = attempts.iter().any(|(_, error)| {
        matches!(
            error,
            Error::Metadata {
                cause: MetadataError::Missing { .. },
                ..
            }
        )
    });
    match lists_keys || keys.is_empty() {
        true => message,
        false => message.cause(&format!("stored metadata: {}", listed(keys))),
    }
}
