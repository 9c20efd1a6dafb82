//! The case file of a component: what its author promises, as data. It mirrors
//! the `TestConfiguration` of OpenTofu's compliance suite.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use toml::de::{DeTable, Deserializer, ValueDeserializer};

use crate::kms::Exchange;
use crate::subject::{Keys, hexadecimal};

/// A case file: `NAME.compliance.toml` beside `NAME.wasm`.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cases {
    /// The version of this format: 1.
    pub version: u32,
    /// Keys that references resolve to, by address such as
    /// `key_provider.test.a`.
    #[serde(default)]
    pub keys: BTreeMap<String, Keys>,
    /// Blocks in HCL.
    #[serde(default)]
    pub hcl: Vec<ParseCase>,
    /// Blocks in HCL's JSON syntax.
    #[serde(default)]
    pub json: Vec<ParseCase>,
    /// Attributes that decode, and build or do not.
    #[serde(default)]
    pub config: Vec<ConfigCase>,
    /// Stored metadata: absent, valid and invalid.
    #[serde(default)]
    pub metadata: Vec<MetadataCase>,
    /// How the provider gives keys.
    pub provide: Option<ProvideCase>,
    /// What the credentials helper decides.
    pub helper: Option<HelperCase>,
    /// How the ephemeral resource lends.
    pub ephemeral: Option<EphemeralCase>,
}

/// A whole `key_provider "ID" "name" { … }` `credentials_helper "ID" { … }`
/// or `ephemeral_resource "ID" "name" { … }` block.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ParseCase {
    /// What the case is called.
    pub name: String,
    /// The block.
    pub text: String,
    /// Whether it decodes.
    pub valid: bool,
    /// Whether a provider can be built of it; only asked where it decodes.
    #[serde(default)]
    pub valid_build: bool,
}

/// The attributes of a block.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigCase {
    /// What the case is called.
    pub name: String,
    /// The attributes, as in the JSON syntax: references are texts.
    #[serde(default)]
    pub attributes: BTreeMap<String, Value>,
    /// Whether a provider can be built of them.
    pub valid_build: bool,
}

/// Stored metadata.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MetadataCase {
    /// What the case is called.
    pub name: String,
    /// The attributes to build with.
    #[serde(default)]
    pub attributes: BTreeMap<String, Value>,
    /// The metadata as JSON; absent for a first call.
    pub metadata: Option<String>,
    /// Whether it is valid; without meaning where it is absent.
    #[serde(default)]
    pub valid: bool,
    /// The decryption key that it gives, in hexadecimal, where it is known.
    #[serde(default, deserialize_with = "hexadecimal")]
    #[schemars(with = "Option<String>")]
    pub decryption_key: Option<Vec<u8>>,
}

/// How the provider gives keys.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProvideCase {
    /// The attributes to build with.
    #[serde(default)]
    pub attributes: BTreeMap<String, Value>,
    /// The length of both keys in bytes.
    pub key_length: usize,
    /// The encryption key in hexadecimal, where it is the same at every call.
    #[serde(default, deserialize_with = "hexadecimal")]
    #[schemars(with = "Option<String>")]
    pub encryption_key: Option<Vec<u8>>,
}

/// What the credentials helper decides.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HelperCase {
    /// The attributes to build with.
    #[serde(default)]
    pub attributes: BTreeMap<String, Value>,
    /// Whether it refuses to store and to forget.
    #[serde(default)]
    pub read_only: bool,
    /// Which token a client gets, by host.
    #[serde(default)]
    pub answers: BTreeMap<String, Answer>,
}

/// Which token a client gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// None.
    Unknown,
    /// The one that a client stored.
    Stored,
    /// The one in the configuration.
    Configured,
    /// One that the component got.
    Fetched,
}

impl Answer {
    /// As the contract has it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Stored => "stored",
            Self::Configured => "configured",
            Self::Fetched => "fetched",
        }
    }
}

/// How the ephemeral resource lends.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EphemeralCase {
    /// The attributes to build with.
    #[serde(default)]
    pub attributes: BTreeMap<String, Value>,
    /// The longest that a lease can live, in seconds, however often it is
    /// renewed; absent where it has no end.
    pub maximum_lifetime: Option<u64>,
    /// The values that it gives, where they are always the same.
    #[serde(default)]
    pub values: BTreeMap<String, Value>,
}

/// A case file cannot be used: where and why.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct CaseError(String);

/// A whole case file.
#[derive(Clone, Debug, JsonSchema)]
#[schemars(deny_unknown_fields, title = "Cases")]
#[non_exhaustive]
pub struct CaseFile {
    /// The cases for every kind of component.
    #[schemars(flatten)]
    pub cases: Cases,
    /// Example exchanges with the service of a KMS component.
    #[schemars(default, rename = "exchange")]
    pub exchanges: Vec<Exchange>,
}

impl CaseFile {
    /// Reads a case file.
    ///
    /// # Errors
    /// [`CaseError`] with line and column.
    pub fn parse(file: &str, text: &str) -> Result<Self, CaseError> {
        let at = |offset: usize, message: &str| {
            let before = text.get(..offset).unwrap_or(text);
            let start = before.rfind('\n').map_or(0, |position| position + 1);
            let line = before.matches('\n').count() + 1;
            let column = before[start..].chars().count() + 1;
            CaseError(format!("{file}:{line}:{column}: {message}"))
        };
        let located = |error: toml::de::Error| {
            let start = error.span().map_or(0, |span| span.start);
            at(start, &error.message().replace('\n', "; "))
        };
        let mut table = DeTable::parse(text).map_err(located)?;
        let exchanges = match table.get_mut().remove("exchange") {
            Some(value) => Vec::deserialize(ValueDeserializer::from(value)).map_err(located)?,
            None => Vec::new(),
        };
        let cases = Cases::deserialize(Deserializer::from(table)).map_err(located)?;
        match cases.version {
            1 => Ok(Self { cases, exchanges }),
            other => Err(at(0, &format!("version {other} is unknown, only 1"))),
        }
    }
}

impl Cases {
    /// Like [`CaseFile::parse`], without the exchanges.
    pub fn parse(file: &str, text: &str) -> Result<Self, CaseError> {
        Ok(CaseFile::parse(file, text)?.cases)
    }

    /// The schema of case files, as JSON Schema.
    pub fn schema() -> Value {
        schemars::schema_for!(CaseFile).to_value()
    }
}

#[cfg(test)]
mod tests {
    use super::Cases;

    #[test]
    fn errors_have_a_line_and_a_column() {
        for (text, place) in [
            ("version = 2", "f:1:1: "),
            ("version = 1\nhlc = []", "f:2:1: "),
            ("version = 1\n[provide]\nkey_length = \"x\"", "f:3:14: "),
            (
                "version = 1\n[keys.a]\nencryption_key = \"xyz\"",
                "f:3:18: a key is written in hexadecimal",
            ),
            ("version = ", "f:1:11: "),
        ] {
            let error = Cases::parse("f", text).expect_err(text).to_string();
            assert!(error.starts_with(place), "{error}");
        }
    }

    #[test]
    fn the_schema_names_every_table() {
        let schema = Cases::schema().to_string();
        for name in [
            "keys",
            "exchange",
            "hcl",
            "json",
            "config",
            "metadata",
            "provide",
            "helper",
            "read_only",
            "ephemeral",
            "maximum_lifetime",
        ] {
            assert!(schema.contains(&format!("\"{name}\"")), "{name}");
        }
    }
}
