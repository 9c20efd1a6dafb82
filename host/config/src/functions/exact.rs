//! Refuses the input for which keyhost cannot be sure of OpenTofu's result. OpenTofu has typed
//! collections, 512-bit numbers and Go's libraries, and a different result would select another
//! state or key.

use std::mem::discriminant;

use hcl::Value;

use super::arguments::{to_list, to_number};
use crate::convert::TOO_MANY_DIGITS;
use crate::nfc;

const UNSUPPORTED: &str = "keyhost does not support";

/// The largest result of a function that repeats its input, in bytes.
const MAXIMUM_RESULT_SIZE: usize = 1 << 20;

/// The error for input that OpenTofu may accept.
pub(super) fn unsupported(what: &str) -> String {
    format!("{UNSUPPORTED} {what}")
}

/// Whether OpenTofu may have a value where keyhost has this error. `try` and `can` must not catch
/// such an error.
pub(super) fn is_unsupported(message: &str) -> bool {
    message.starts_with(UNSUPPORTED) || message.contains(TOO_MANY_DIGITS)
}

pub(super) fn check_size(bytes: usize) -> Result<(), String> {
    match bytes <= MAXIMUM_RESULT_SIZE {
        true => Ok(()),
        false => Err(unsupported(&format!(
            "results over {MAXIMUM_RESULT_SIZE} bytes"
        ))),
    }
}

/// Converts an integer, or a string of its digits.
pub(super) fn to_integer(value: &Value) -> Result<i64, String> {
    let integer = match value {
        Value::String(text) => text.parse().ok(),
        value => Some(to_number(value)?)
            .filter(|it| !it.is_f64())
            .and_then(|it| it.as_i64()),
    };
    // A larger number may have been rounded when it was parsed.
    let integer = integer.filter(|it| it.unsigned_abs() < 1 << f64::MANTISSA_DIGITS);
    integer.ok_or_else(|| unsupported("this argument, unless it is an integer below 2^53"))
}

pub(super) fn to_count(value: &Value) -> Result<usize, String> {
    usize::try_from(to_integer(value)?).map_err(|_| "the number must not be negative".to_owned())
}

/// Checks that OpenTofu would convert none of the values to give them a common type, and
/// normalizes them for comparison.
pub(super) fn uniform(values: Vec<Value>) -> Result<Vec<Value>, String> {
    let first = values.first().map(discriminant);
    let is_plain = |value: &Value| match value {
        Value::Number(_) => to_integer(value).is_ok(),
        value => value.is_string() || value.is_boolean(),
    };
    match values
        .iter()
        .all(|it| is_plain(it) && Some(discriminant(it)) == first)
    {
        true => Ok(values.into_iter().map(nfc::value).collect()),
        false => Err(unsupported(
            "these elements, unless they are all strings, all integers or all booleans",
        )),
    }
}

pub(super) fn to_uniform_list(value: Value) -> Result<Vec<Value>, String> {
    uniform(to_list(value)?)
}
