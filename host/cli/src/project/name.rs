//! Names of projects.

use std::fmt;
use std::str::FromStr;

/// The maximum length of a name, in characters.
const MAXIMUM_LENGTH: usize = 64;

/// A project's name: lowercase letters, digits and single hyphens or underscores between them. It
/// starts with a letter and has at most 64 characters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ProjectName(String);

/// A string is not a valid project name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected up to {MAXIMUM_LENGTH} lowercase letters, digits and single hyphens or underscores, starting with a letter, such as my-provider; keyhost-guest and keyhost_guest are reserved"
)]
pub(crate) struct InvalidName;

impl ProjectName {
    /// The name as it was written.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The name as an identifier, with underscores instead of hyphens.
    pub(crate) fn identifier(&self) -> String {
        self.0.replace('-', "_")
    }
}

impl fmt::Display for ProjectName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl FromStr for ProjectName {
    type Err = InvalidName;

    fn from_str(text: &str) -> Result<Self, InvalidName> {
        let is_valid_part = |part: &str| {
            let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
            !part.is_empty() && part.bytes().all(is_allowed)
        };
        // These names are reserved for the SDK crate, which every Rust project depends on.
        if matches!(text, "keyhost-guest" | "keyhost_guest") {
            return Err(InvalidName);
        }
        let starts_with_letter = text.starts_with(|first: char| first.is_ascii_lowercase());
        if starts_with_letter
            && text.len() <= MAXIMUM_LENGTH
            && text.split(['-', '_']).all(is_valid_part)
        {
            return Ok(Self(text.to_owned()));
        }
        Err(InvalidName)
    }
}

#[cfg(test)]
mod tests {
    use super::ProjectName;

    #[test]
    fn accepts_valid_names_and_rejects_paths_and_reserved_names() {
        for name in [
            "a",
            "my-provider",
            "yandex_kms",
            "a_b-c",
            "kms2",
            &"a".repeat(64),
        ] {
            let parsed: ProjectName = name.parse().expect(name);
            assert_eq!(parsed.identifier(), name.replace('-', "_"));
        }
        for name in [
            "",
            "-a",
            "a-",
            "a--b",
            "2a",
            "A",
            "_a",
            "a_",
            "a__b",
            "a-_b",
            "a/b",
            "..",
            ".",
            "a.b",
            "a b",
            "ä",
            "a\n",
            "{{name}}",
            "keyhost-guest",
            "keyhost_guest",
            &"a".repeat(65),
        ] {
            assert!(name.parse::<ProjectName>().is_err(), "{name}");
        }
    }
}
