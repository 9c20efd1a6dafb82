//! Unicode normalization form C. OpenTofu normalizes every string, and derives keys from the
//! normalized form. <https://www.unicode.org/reports/tr15/>

use std::borrow::Cow;

use hcl::Value;
use icu_normalizer::ComposingNormalizerBorrowed;

/// Normalizes a string.
pub(super) fn text(text: String) -> String {
    match ComposingNormalizerBorrowed::new_nfc().normalize(&text) {
        Cow::Borrowed(_) => text,
        Cow::Owned(normalized) => normalized,
    }
}

/// Normalizes every string in a value, including object keys.
pub(super) fn value(value: Value) -> Value {
    match value {
        Value::String(string) => Value::String(text(string)),
        Value::Array(elements) => elements.into_iter().map(self::value).collect(),
        Value::Object(fields) => {
            let fields = fields.into_iter();
            Value::Object(
                fields
                    .map(|(key, field)| (text(key), self::value(field)))
                    .collect(),
            )
        }
        other => other,
    }
}
