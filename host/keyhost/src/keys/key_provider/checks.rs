//! Checks that prevent lockouts, and that keep passphrases hard to guess.

pub(crate) mod confirm;
pub(super) mod disclosure;
pub(super) mod exposure;
pub(super) mod passphrase;
pub(super) mod reference;
pub(crate) mod round_trip;
