//! Escapes `${` and `%{`, which start template sequences in both of HCL's syntaxes.

use serde_json::Value;

/// Returns a template that evaluates to `text`.
pub fn escape(text: &str) -> String {
    text.replace("${", "$${").replace("%{", "%%{")
}

/// Escapes every string and object key in `value`.
pub fn escape_value(value: &Value) -> Value {
    match value {
        Value::String(text) => escape(text).into(),
        Value::Array(items) => items.iter().map(escape_value).collect(),
        Value::Object(map) => map
            .iter()
            .map(|(key, item)| (escape(key), escape_value(item)))
            .collect(),
        _ => value.clone(),
    }
}
