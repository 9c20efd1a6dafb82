//! Generates hostile metadata by mutating metadata that the component returned. The output depends
//! only on that metadata and the seed.

mod nested;

use serde_json::{Map, Value, json};

pub(crate) use nested::{inner_variants, leaves, shape};

/// Boundary values, as JSON.
const VALUES: &str = r#"
    0 -0 1 -1 2 127 128 255 256 65535 65536 2147483647 2147483648 4294967295 4294967296
    4000000000 9007199254740993 9223372036854775807 9223372036854775808
    18446744073709551616 1e400 0.5
    "" "\u0020" "\u0000" "a\u0000b" "\ud800" "\udc00\ud800" "\uFEFF" "\u202e"
    "AA" "AA==" "====" "_-8=" "../../etc/passwd" "%s%n" "sha512"
    null true [] {} [1,2,3]
"#;

/// Field names, with their values as JSON.
type Fields = Vec<(String, String)>;

/// A seeded generator of mutated JSON.
pub(crate) struct Mutator {
    state: u64,
    fields: Fields,
}

impl Mutator {
    /// Creates a generator from metadata that the component returned.
    pub(crate) fn new(seed: u64, metadata: &str) -> Self {
        let fields: Map<String, Value> = serde_json::from_str(metadata).unwrap_or_default();
        let fields = fields.into_iter();
        Self {
            state: seed,
            fields: fields
                .map(|(name, value)| (name, value.to_string()))
                .collect(),
        }
    }

    /// The next output of SplitMix64.
    fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// The next byte.
    pub(crate) fn byte(&mut self) -> u8 {
        self.next().to_le_bytes()[0]
    }

    /// A number below `bound`.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.next() % bound.max(1) as u64).unwrap_or(0)
    }

    /// Lazily generates at least `count` inputs: variants of the whole document, then every field
    /// with every boundary value, then random mutations.
    pub(crate) fn inputs(self, count: usize) -> impl Iterator<Item = String> {
        let documents = document_variants(&self.fields);
        let known = documents.len() + self.fields.len() * (VALUES.split_whitespace().count() + 4);
        let (changed, random) = (self.field_inputs(), self.random_inputs());
        let random = random.take(count.saturating_sub(known));
        documents.into_iter().chain(changed).chain(random)
    }

    /// Every top-level field with every boundary value.
    pub(crate) fn field_inputs(&self) -> impl Iterator<Item = String> + use<> {
        let fields = self.fields.clone();
        (0..fields.len()).flat_map(move |position| field_variants(&fields, position))
    }

    /// Endless random mutations.
    pub(crate) fn random_inputs(mut self) -> impl Iterator<Item = String> {
        std::iter::repeat_with(move || self.random())
    }

    fn random(&mut self) -> String {
        let mut bytes = object(&self.fields).into_bytes();
        let offset = self.below(bytes.len());
        let field = self.below(self.fields.len());
        match self.below(4) {
            // Replace one byte with a printable one.
            0 => bytes[offset] = b' ' + self.byte() % 95,
            // Truncate the document.
            1 => bytes.truncate(offset),
            // Give one field the value of another.
            2 if !self.fields.is_empty() => {
                let other = self.below(self.fields.len());
                return with_value(&self.fields, field, &self.fields[other].1);
            }
            // Set one field to an array that holds a boundary value.
            _ => {
                let values: Vec<_> = VALUES.split_whitespace().collect();
                let value = values[self.below(values.len())];
                return with_value(&self.fields, field, &format!("[{value}]"));
            }
        }
        String::from_utf8_lossy(&bytes).into_owned()
    }
}

/// Variants of the metadata in which the field at `position` is set to a boundary value, removed or
/// duplicated.
fn field_variants(fields: &Fields, position: usize) -> Vec<String> {
    let long = json!("x".repeat(60_000)).to_string();
    let nested = nested(20);
    let values = VALUES.split_whitespace().chain([long.as_str(), &nested]);
    let mut inputs: Vec<_> = values
        .map(|value| with_value(fields, position, value))
        .collect();
    let mut others = fields.clone();
    let (name, _) = others.remove(position);
    inputs.extend([object(&others), with_extra_field(fields, &name, "1")]);
    inputs
}

/// The metadata as JSON, with one field's value replaced.
fn with_value(fields: &Fields, position: usize, value: &str) -> String {
    let mut fields = fields.clone();
    match fields.get_mut(position) {
        Some((_, own)) => value.clone_into(own),
        None => fields.push(("x".to_owned(), value.to_owned())),
    }
    object(&fields)
}

/// Variants of the whole document, and unrelated documents.
fn document_variants(fields: &Fields) -> Vec<String> {
    let own = object(fields);
    let upper = fields.iter();
    let upper = upper.map(|(name, value)| (name.to_uppercase(), value.clone()));
    let mut inputs = vec![
        object(&upper.collect()),
        format!(" \t\n{own}\r\n"),
        format!("{own}x"),
        format!("{own}{own}"),
        format!("[{own}]"),
        nested(10_000),
        json!({ "x": "x".repeat(65_536) }).to_string(),
        with_extra_field(fields, "unknown", &nested(8)),
    ];
    inputs.extend([
        "", " ", "null", "true", "0", "[]", "\"\"", "{", "}", "{}", "{}{}", "[{}]", "\u{feff}{}", "{\"\":0}",
        "{\"magic\":\"Hello world!\"}",
        "{\"salt\":\"AAECAwQFBgcICQoLDA0ODw==\",\"iterations\":1,\"hash_function\":\"sha512\",\"key_length\":32}",
        "{\"external_data\":{}}",
        "\u{0}", "\u{fffd}\u{fffd}",
    ].map(str::to_owned));
    inputs
}

fn with_extra_field(fields: &Fields, name: &str, value: &str) -> String {
    let mut fields = fields.clone();
    fields.push((name.to_owned(), value.to_owned()));
    object(&fields)
}

fn nested(depth: usize) -> String {
    format!("{}1{}", "[".repeat(depth), "]".repeat(depth))
}

fn object(fields: &Fields) -> String {
    let fields = fields.iter();
    let fields: Vec<_> = fields
        .map(|(name, value)| format!("{}:{value}", json!(name)))
        .collect();
    format!("{{{}}}", fields.join(","))
}

#[cfg(test)]
mod tests {
    use super::Mutator;

    const METADATA: &str = r#"{"salt":"AA==","iterations":1000}"#;

    #[test]
    fn the_same_seed_gives_the_same_inputs() {
        let inputs = |seed| {
            Mutator::new(seed, METADATA)
                .inputs(1_000)
                .collect::<Vec<_>>()
        };
        assert!(inputs(1) == inputs(1));
        assert!(inputs(1) != inputs(2));
        assert_eq!(inputs(1).len(), 1_000);
    }

    #[test]
    fn works_on_metadata_without_fields() {
        assert!(Mutator::new(1, "{}").inputs(100).count() == 100);
    }
}
