//! The worlds that a component can be written for.

use std::fmt;

use clap::ValueEnum;

/// A WIT world, as `--kind` names it. Unlike `PluginKind`, this has separate variants for the three
/// worlds that a key provider can implement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    KeyProvider,
    Kms,
    KmsV2,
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
            // Newer bindings prefix their export names with `cm32p2|`.
            exports
                .iter()
                .map(|name| name.trim_start_matches("cm32p2|"))
                .any(|name| name.split(['@', '#', '|']).next() == Some(&interface))
        })
    }

    /// The newest interface for the same purpose, which new projects use.
    pub(crate) const fn latest(self) -> Self {
        match self {
            Self::Kms => Self::KmsV2,
            _ => self,
        }
    }

    /// The value of `--kind`, and the name of the template directories.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Kms => "kms",
            Self::KmsV2 => "kms-v2",
            _ => self.interface(),
        }
    }

    pub(crate) fn world(self) -> String {
        match self {
            // This world is a superset of `key-provider-plugin`, so it suits every key provider.
            Self::KeyProvider => "kdf-key-provider-plugin".to_owned(),
            _ => format!("{}-plugin", self.interface()),
        }
    }

    /// Whether this kind's world has both secret handles and grantable imports.
    pub(crate) fn has_handles(self) -> bool {
        !matches!(self, Self::Kms | Self::KmsV2)
    }

    pub(crate) const fn article(self) -> &'static str {
        match self {
            Self::EphemeralResource => "an",
            _ => "a",
        }
    }

    pub(crate) const fn interface(self) -> &'static str {
        match self {
            Self::KeyProvider => "key-provider",
            Self::Kms => "kms-provider",
            Self::KmsV2 => "kms-provider-v2",
            Self::CredentialsHelper => "credentials-helper",
            Self::EphemeralResource => "ephemeral-resource",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kms | Self::KmsV2 => formatter.write_str("KMS provider"),
            _ => formatter.write_str(&self.name().replace('-', " ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Kind;

    #[test]
    fn detection_distinguishes_kms_provider_v2_from_kms_provider() {
        for (export, kind) in [
            ("keyhost:plugin/kms-provider@0.2.0#unwrap", Kind::Kms),
            ("keyhost:plugin/kms-provider-v2@0.2.0#unwrap", Kind::KmsV2),
            (
                "cm32p2|keyhost:plugin/kms-provider-v2@0.2|unwrap",
                Kind::KmsV2,
            ),
        ] {
            assert_eq!(Kind::detect(&[export.to_owned()]), Some(kind), "{export}");
        }
    }
}
