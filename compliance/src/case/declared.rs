//! What a version 2 case file declares about a component, because the suite cannot decide whether
//! it is intended.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Deserialize;

/// Behavior that is right for one component and a mistake in another. Needs `version = 2`.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Declared {
    /// Attributes that select the key: changing one makes existing data unreadable.
    selects_key: BTreeSet<String>,
    /// Attributes for which the suite finds no second value.
    single_value: BTreeSet<String>,
    /// Attributes with different values that mean the same, such as a name in any case.
    same_effect: BTreeSet<String>,
    /// Attributes that change no key, request, token or lease that the suite sees, such as a label.
    no_effect: BTreeSet<String>,
    /// Fields of a KMS's wrap response that must keep the length and prefix of the example.
    fixed_format: BTreeSet<String>,
    /// The service cannot revoke a lease, so `close` sends it no request.
    pub(crate) no_revocation: bool,
}

/// One of the lists in [`Declared`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Declaration {
    SelectsKey,
    SingleValue,
    SameEffect,
    NoEffect,
    FixedFormat,
}

impl Declaration {
    /// The lists that hold names of attributes.
    pub(crate) const OF_ATTRIBUTES: [Self; 4] = [
        Self::SelectsKey,
        Self::SingleValue,
        Self::SameEffect,
        Self::NoEffect,
    ];

    /// The name of the list in a case file.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::SelectsKey => "selects_key",
            Self::SingleValue => "single_value",
            Self::SameEffect => "same_effect",
            Self::NoEffect => "no_effect",
            Self::FixedFormat => "fixed_format",
        }
    }
}

impl Declared {
    pub(crate) fn list(&self, declaration: Declaration) -> &BTreeSet<String> {
        match declaration {
            Declaration::SelectsKey => &self.selects_key,
            Declaration::SingleValue => &self.single_value,
            Declaration::SameEffect => &self.same_effect,
            Declaration::NoEffect => &self.no_effect,
            Declaration::FixedFormat => &self.fixed_format,
        }
    }
}
