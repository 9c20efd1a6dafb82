//! Numeric functions.

use hcl::Value;
use hcl::eval::FuncArgs;

use super::arguments::{to_list, to_number, values};
use super::exact::{to_integer, unsupported};

/// OpenTofu's limit on the length of a `range`.
const MAXIMUM_RANGE: usize = 1024;

/// How far a fraction must be from an integer, relative to its size, for rounding errors not to
/// decide on which side it lies.
const MARGIN: f64 = 1e-12;

pub(super) fn abs(arguments: FuncArgs) -> Result<Value, String> {
    match values(arguments)? {
        [Value::Number(number)] if number.is_f64() => {
            Ok(number.as_f64().map_or(Value::Null, |it| it.abs().into()))
        }
        [value] => Ok(to_integer(&value)?.abs().into()),
    }
}

pub(super) fn round(arguments: FuncArgs, direction: fn(f64) -> f64) -> Result<Value, String> {
    let [value] = values(arguments)?;
    if value.is_string() && to_number(&value).is_err() {
        return Err(unsupported("a string that is not a decimal number"));
    }
    let number = to_number(&value)?;
    let Some(float) = number.as_f64().filter(|_| number.is_f64()) else {
        return Ok(to_integer(&value)?.into());
    };
    if (float - float.round()).abs() <= MARGIN * float.abs().max(1.0) {
        return Err(unsupported("a fraction this close to an integer"));
    }
    Ok((direction(float) as i64).into())
}

pub(super) fn parseint(arguments: FuncArgs) -> Result<Value, String> {
    let [Value::String(text), base] = values(arguments)? else {
        return Err("the first argument must be a string".to_owned());
    };
    let base = u32::try_from(to_integer(&base)?)
        .ok()
        .filter(|base| (2..=36).contains(base));
    let base = base.ok_or_else(|| unsupported("a base outside 2 to 36"))?;
    let digits = text.strip_prefix(['+', '-']).unwrap_or(&text);
    if digits.is_empty() || !digits.chars().all(|digit| digit.is_digit(base)) {
        return Err("the string is not an integer in this base".to_owned());
    }
    let signed = i64::from_str_radix(&text, base).map(Value::from);
    let parsed = signed.or_else(|_| u64::from_str_radix(&text, base).map(Value::from));
    parsed.map_err(|_| unsupported("integers of more than 64 bits"))
}

/// OpenTofu computes powers in floating point, so only small integers are exact.
pub(super) fn pow(arguments: FuncArgs) -> Result<Value, String> {
    let [base, exponent] = values(arguments)?;
    let (base, exponent) = (to_integer(&base)?, to_integer(&exponent)?);
    let power = u32::try_from(exponent)
        .ok()
        .and_then(|it| base.checked_pow(it));
    let power = power.filter(|it| to_integer(&(*it).into()).is_ok());
    (power.map(Value::from)).ok_or_else(|| unsupported("a power that is not an integer below 2^53"))
}

pub(super) fn range(arguments: FuncArgs) -> Result<Value, String> {
    let numbers: Result<Vec<_>, _> = arguments.iter().map(to_integer).collect();
    let towards = |start: i64, end: i64| (start, end, if end < start { -1 } else { 1 });
    let (start, end, step) = match numbers?[..] {
        [end] => towards(0, end),
        [start, end] => towards(start, end),
        [_, _, 0] => return Err(unsupported("a step of zero")),
        [start, end, step] => (start, end, step),
        _ => return Err("expected one to three arguments".to_owned()),
    };
    let distance = (end - start) * step.signum();
    let distance = u64::try_from(distance).map_err(|_| "the step leads away from the limit")?;
    let length = usize::try_from(distance.div_ceil(step.unsigned_abs())).ok();
    let length = length.filter(|length| *length <= MAXIMUM_RANGE);
    let length = length.ok_or_else(|| format!("the range has more than {MAXIMUM_RANGE} values"))?;
    Ok((0..)
        .take(length)
        .map(|index: i64| start + index * step)
        .collect())
}

pub(super) fn signum(arguments: FuncArgs) -> Result<Value, String> {
    let [value] = values(arguments)?;
    Ok(to_integer(&value)?.signum().into())
}

pub(super) fn sum(arguments: FuncArgs) -> Result<Value, String> {
    let [list] = values(arguments)?;
    let list = to_list(list).map_err(|_| unsupported("an argument other than a list"))?;
    if list.is_empty() {
        return Err("the list is empty".to_owned());
    }
    let total = list.iter().try_fold(0_i64, |total, value| {
        let total = total.checked_add(to_integer(value)?);
        total.ok_or_else(|| unsupported("integers of more than 64 bits"))
    });
    total.map(Value::from)
}
