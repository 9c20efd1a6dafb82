//! Checks and converts function arguments.

use hcl::eval::FuncArgs;
use hcl::{Number, Value};

use super::exact::unsupported;
use crate::convert::{number, text, type_of};
use crate::nfc;

/// Takes exactly `N` arguments.
pub(super) fn values<const N: usize>(arguments: FuncArgs) -> Result<[Value; N], String> {
    let message = match N {
        1 => "expected one argument".to_owned(),
        _ => format!("expected {N} arguments"),
    };
    arguments.into_values().try_into().map_err(|_| message)
}

/// Takes exactly `N` arguments, and converts them to strings.
pub(super) fn strings<const N: usize>(arguments: FuncArgs) -> Result<[String; N], String> {
    let mut strings = [const { String::new() }; N];
    for (text, value) in strings.iter_mut().zip(values::<N>(arguments)?) {
        *text = to_text(value)?;
    }
    Ok(strings)
}

pub(super) fn to_text(value: Value) -> Result<String, String> {
    let found = text(&value).ok_or_else(|| format!("expected a string, found {}", type_of(&value)));
    found.map(nfc::text)
}

pub(super) fn to_number(value: &Value) -> Result<Number, String> {
    let found = number(value);
    let found = found.ok_or_else(|| format!("expected a number, found {}", type_of(value)))?;
    match found.as_f64() == Some(0.0) && value.as_str().is_some_and(|it| it.starts_with('-')) {
        true => Err(negative_zero()),
        false => Ok(found),
    }
}

/// OpenTofu prints that number as `-0`, and keyhost cannot represent it.
pub(super) fn negative_zero() -> String {
    unsupported("negative zero")
}

pub(super) fn to_list(value: Value) -> Result<Vec<Value>, String> {
    match value {
        Value::Array(elements) => Ok(elements),
        _ => Err("expected a list".to_owned()),
    }
}

pub(super) fn to_object(value: Value) -> Result<hcl::Map<String, Value>, String> {
    match value {
        Value::Object(fields) => Ok(fields),
        _ => Err("expected an object".to_owned()),
    }
}
