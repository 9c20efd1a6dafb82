//! The worlds that a component can be written for.

use std::fmt;

use clap::ValueEnum;

/// A world, as `--kind` names it. Unlike `PluginKind`, it distinguishes the two worlds of key
/// providers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    KeyProvider,
    Kms,
    CredentialsHelper,
    EphemeralResource,
}

impl Kind {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        Self::value_variants().iter().copied()
    }

    /// Detects the kind from the export names of a core module or a component.
    pub(crate) fn detect(exports: &[String]) -> Option<Self> {
        Self::all().find(|kind| {
            let interface = format!("keyhost:plugin/{}", kind.interface());
            // Newer bindings add this prefix.
            let mut names = exports
                .iter()
                .map(|name| name.trim_start_matches("cm32p2|"));
            names.any(|name| name.starts_with(&interface))
        })
    }

    /// The value of `--kind`, and the name of the template directories.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Kms => "kms",
            _ => self.interface(),
        }
    }

    pub(crate) fn world(self) -> String {
        match self {
            // A superset of `key-provider-plugin`.
            Self::KeyProvider => "kdf-key-provider-plugin".to_owned(),
            _ => format!("{}-plugin", self.interface()),
        }
    }

    /// Whether the world has handles to secrets, and imports that an operator can grant.
    pub(crate) fn has_handles(self) -> bool {
        self != Self::Kms
    }

    pub(crate) const fn article(self) -> &'static str {
        match self {
            Self::EphemeralResource => "an",
            _ => "a",
        }
    }

    const fn interface(self) -> &'static str {
        match self {
            Self::KeyProvider => "key-provider",
            Self::Kms => "kms-provider",
            Self::CredentialsHelper => "credentials-helper",
            Self::EphemeralResource => "ephemeral-resource",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kms => formatter.write_str("KMS provider"),
            _ => formatter.write_str(&self.name().replace('-', " ")),
        }
    }
}
