//! Finds attributes that affect no request, by changing them and describing the service again.

use serde_json::{Map, Value};

use super::component::KmsComponent;
use super::grants::is_same;
use super::protocol::Protocol;

impl KmsComponent {
    /// Whether changing the attribute `name` changes a request or makes it fail to build. `others`
    /// are values to try besides generated ones, and `stored` is example metadata for the unwrap
    /// request.
    ///
    /// Returns `None` if the result is inconclusive: the component does not see the attribute,
    /// accepts no other value, or may legitimately ignore the attribute.
    #[doc(hidden)]
    pub fn reaches_request(
        &self,
        attributes: &Map<String, Value>,
        name: &str,
        others: &[Value],
        stored: Option<&str>,
    ) -> Option<bool> {
        let value = attributes.get(name).filter(|_| self.sees(name))?;
        // An optional attribute can legitimately have no effect: another attribute might override
        // its default, or its value might just be copied into the metadata as a label.
        let is_label = stored.is_some_and(|stored| stored.contains(&value.to_string()));
        let is_required = self.declared.attribute(name)?.required;
        let must_have_effect = is_required || !is_label && !self.is_default(name, value);
        let original = self.configure(attributes).ok()?;
        let parts = |protocol: &Protocol| Some(protocol.stored_parts(stored?).ok()?.0);
        let stored_values = parts(&original);
        let mut has_effect = None;
        for other in variations(value)
            .iter()
            .chain(others)
            .filter(|other| *other != value)
        {
            let mut attributes = attributes.clone();
            attributes.insert(name.to_owned(), other.clone());
            let Ok(changed) = self.configure(&attributes) else {
                continue;
            };
            if !is_same(&original.service, &changed.service) || parts(&changed) != stored_values {
                return Some(true);
            }
            has_effect = must_have_effect.then_some(false);
        }
        has_effect
    }
}

/// Values that differ only slightly from `value`, so that the component is likely to accept them.
fn variations(value: &Value) -> Vec<Value> {
    match value {
        Value::Bool(flag) => vec![(!flag).into()],
        Value::Number(number) => {
            let number = number.as_u64().unwrap_or_default();
            vec![
                number.saturating_add(1).into(),
                number.saturating_mul(2).into(),
                (number / 2).into(),
            ]
        }
        Value::String(text) => {
            let positions: Vec<_> = text
                .match_indices(|c: char| c.is_ascii_alphanumeric())
                .map(|(index, _)| index)
                .collect();
            let chosen = [
                positions.last(),
                positions.get(positions.len() / 2),
                positions.first(),
            ];
            chosen
                .into_iter()
                .flatten()
                .map(|index| change_character(text, *index).into())
                .collect()
        }
        Value::Array(items) => items
            .split_last()
            .map(|(_, rest)| rest.into())
            .into_iter()
            .collect(),
        Value::Object(map) => vec![map.clone().into_iter().skip(1).collect()],
        Value::Null => Vec::new(),
    }
}

/// Replaces the character at `index` with another of its class, so that a number, a hexadecimal
/// string or a lowercase or uppercase name stays valid.
fn change_character(text: &str, index: usize) -> String {
    let replacement = match text.as_bytes()[index] {
        b'1' => '2',
        b'0'..=b'9' => '1',
        b'a' => 'b',
        b'A' => 'B',
        b'b'..=b'z' => 'a',
        _ => 'A',
    };
    format!("{}{replacement}{}", &text[..index], &text[index + 1..])
}

#[cfg(test)]
mod tests;
