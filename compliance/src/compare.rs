//! Compares what an example states with what a component did.

use serde_json::{Map, Value};

/// The first way in which a result differs from an example.
#[derive(Clone, Debug)]
pub(crate) struct Difference {
    pub(crate) expected: String,
    pub(crate) actual: String,
}

impl Difference {
    pub(crate) fn new(expected: impl ToString, actual: impl ToString) -> Self {
        Self {
            expected: expected.to_string(),
            actual: actual.to_string(),
        }
    }

    /// Names the call or request that differs.
    pub(crate) fn within(self, place: &str) -> Self {
        Self::new(format!("{} {place}", self.expected), self.actual)
    }
}

/// Whether two values are equal. For those that vary, `expected` can be `"*"`, `"PREFIX*"` or
/// `{ length = BYTES }`.
pub(crate) fn matches(expected: &Value, actual: &Value) -> bool {
    match (expected, actual) {
        _ if expected == "*" => true,
        (Value::String(expected), Value::String(actual)) => match expected.strip_suffix('*') {
            Some(prefix) => actual.starts_with(prefix),
            None => actual == expected,
        },
        (Value::Object(map), Value::String(text)) => {
            map.len() == 1 && expected["length"] == text.len()
        }
        (Value::Object(expected), Value::Object(actual)) => {
            expected.len() == actual.len() && count_equal(expected, actual) == actual.len()
        }
        (Value::Array(expected), Value::Array(actual)) => {
            expected.len() == actual.len()
                && expected.iter().zip(actual).all(|(a, b)| matches(a, b))
        }
        _ => expected == actual,
    }
}

pub(crate) fn count_equal(expected: &Map<String, Value>, actual: &Map<String, Value>) -> usize {
    expected
        .iter()
        .filter(|(name, value)| actual.get(*name).is_some_and(|other| matches(value, other)))
        .count()
}

/// Compares the values that `expected` lists. `noun` says what they are, such as "header".
pub(crate) fn listed(
    noun: &str,
    expected: &Map<String, Value>,
    actual: &Map<String, Value>,
) -> Result<(), Difference> {
    for (name, value) in expected {
        let other = match actual.get(name) {
            Some(other) if matches(value, other) => continue,
            Some(Value::String(text)) if value["length"].is_u64() => {
                format!("{} bytes", text.len())
            }
            Some(other) => other.to_string(),
            None => format!("no such {noun}"),
        };
        return Err(Difference::new(
            format!("{value} as the {noun} `{name}`"),
            other,
        ));
    }

    Ok(())
}

/// Like [`listed`], and allows no other value.
pub(crate) fn exactly(
    noun: &str,
    expected: &Map<String, Value>,
    actual: &Map<String, Value>,
) -> Result<(), Difference> {
    listed(noun, expected, actual)?;

    match actual.keys().find(|name| !expected.contains_key(*name)) {
        Some(name) => Err(Difference::new(
            format!("no other {noun}"),
            format!("the {noun} `{name}`"),
        )),
        None => Ok(()),
    }
}
