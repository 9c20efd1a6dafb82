//! The private state of a lease, as the host passes it between calls and processes.
//!
//! Each call has a new instance, so the host would forget which secrets a component saw in `open`.
//! It therefore puts them before the component's own state, and takes them off for the next call.

use std::collections::BTreeSet;

use keyhost_secrets::secret::Secret;

const MARKER: &str = "keyhost secrets:";

/// Combines the secrets that a component has seen with its own state.
pub(super) fn join<'a>(secrets: impl Iterator<Item = &'a [u8]>, own: String) -> String {
    let secrets = BTreeSet::from_iter(secrets);
    if secrets.is_empty() && !own.starts_with(MARKER) {
        return own;
    }
    let encoded = Vec::from_iter(secrets.into_iter().map(hex::encode));
    format!("{MARKER}{}\n{own}", encoded.join(" "))
}

/// The inverse of [`join`]. Any other string is a component's own state.
pub(super) fn split(private: &str) -> (Vec<Secret>, &str) {
    let parts = private
        .strip_prefix(MARKER)
        .and_then(|it| it.split_once('\n'));
    let (encoded, own) = parts.unwrap_or(("", private));
    let secrets = encoded.split_whitespace().flat_map(hex::decode);
    (secrets.map(Secret::new).collect(), own)
}

#[cfg(test)]
mod tests {
    use super::{MARKER, join, split};

    #[test]
    fn a_component_gets_back_exactly_its_own_state() {
        let imitation = format!("{MARKER}00\nrest");
        for own in ["", "a\nb", MARKER, &imitation] {
            for secrets in [&[][..], &[&b"one"[..], b"two \n"]] {
                let private = join(secrets.iter().copied(), own.to_owned());
                let (found, rest) = split(&private);
                assert_eq!(rest, own);
                assert_eq!(Vec::from_iter(found.iter().map(|it| it.expose())), secrets);
            }
        }
    }

    #[test]
    fn a_state_without_secrets_is_unchanged() {
        assert_eq!(join([].into_iter(), "id".to_owned()), "id");
    }
}
