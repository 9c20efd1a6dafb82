//! Collection functions. A set is represented as a sorted list without duplicates.

use hcl::eval::FuncArgs;
use hcl::{Map, Number, Value};
use keyhost_policy::descriptor::AttributeType;
use unicode_segmentation::UnicodeSegmentation;

use super::arguments::{to_list, to_number, to_object, to_text, values};
use super::exact::is_unsupported;
use crate::convert::convert;

/// The first argument that is neither null nor an empty string.
pub(super) fn coalesce(arguments: FuncArgs) -> Result<Value, String> {
    let mut values = arguments.into_values().into_iter();
    let is_present = |value: &Value| !value.is_null() && value.as_str() != Some("");
    values
        .find(is_present)
        .ok_or_else(|| "all arguments are null or empty".to_owned())
}

pub(super) fn concat(arguments: FuncArgs) -> Result<Value, String> {
    let lists = arguments.into_values().into_iter().map(to_list);
    let lists = lists.collect::<Result<Vec<_>, _>>()?;
    Ok(Value::Array(lists.concat()))
}

pub(super) fn flatten(arguments: FuncArgs) -> Result<Value, String> {
    fn add(value: Value, into: &mut Vec<Value>) {
        match value {
            Value::Array(elements) => elements.into_iter().for_each(|element| add(element, into)),
            value => into.push(value),
        }
    }
    let [list] = values(arguments)?;
    let mut flat = Vec::new();
    add(Value::Array(to_list(list)?), &mut flat);
    Ok(Value::Array(flat))
}

pub(super) fn length(arguments: FuncArgs) -> Result<Value, String> {
    let [value] = values(arguments)?;
    Ok(match value {
        Value::Array(elements) => elements.len(),
        Value::Object(fields) => fields.len(),
        value => to_text(value)?.graphemes(true).count(),
    }
    .into())
}

/// The value for a key, or else the default.
pub(super) fn lookup(arguments: FuncArgs) -> Result<Value, String> {
    let mut arguments = arguments.into_values().into_iter();
    let (Some(object), Some(name)) = (arguments.next(), arguments.next()) else {
        return Err("expected an object, a key and a default".to_owned());
    };
    let found = to_object(object)?.swap_remove(&to_text(name)?);
    let value = found.or_else(|| arguments.next());
    value.ok_or_else(|| "the key does not exist, and no default was given".to_owned())
}

/// Merges objects, skipping null arguments. For a repeated key, the last value wins.
pub(super) fn merge(arguments: FuncArgs) -> Result<Value, String> {
    let mut merged = Map::new();
    for value in arguments.into_values() {
        if !value.is_null() {
            merged.extend(to_object(value)?);
        }
    }
    Ok(Value::Object(merged))
}

pub(super) fn tolist(arguments: FuncArgs) -> Result<Value, String> {
    let [list] = values(arguments)?;
    Ok(Value::Array(unify_types(to_list(list)?)?))
}

pub(super) fn toset(arguments: FuncArgs) -> Result<Value, String> {
    let [list] = values(arguments)?;
    Ok(Value::Array(set(unify_types(to_list(list)?)?)))
}

/// Sorts elements in OpenTofu's set order, and removes duplicates.
pub(crate) fn set(mut elements: Vec<Value>) -> Vec<Value> {
    elements.sort_by(|one, other| match (one, other) {
        (Value::Number(one), Value::Number(other)) => one
            .as_f64()
            .partial_cmp(&other.as_f64())
            .unwrap_or(std::cmp::Ordering::Equal),
        (Value::Bool(one), Value::Bool(other)) => one.cmp(other),
        _ => one.as_str().cmp(&other.as_str()),
    });
    elements.dedup();
    elements
}

/// Converts elements of mixed types to strings. Null is compatible with every type.
fn unify_types(elements: Vec<Value>) -> Result<Vec<Value>, String> {
    let mut types = elements.iter().filter(|element| !element.is_null());
    let first = types.next().map(std::mem::discriminant);
    if types.all(|element| Some(std::mem::discriminant(element)) == first) {
        return Ok(elements);
    }
    let strings = elements.into_iter().map(|element| match element {
        Value::Null => Ok(Value::Null),
        element => Ok(to_text(element)?.into()),
    });
    strings.collect()
}

pub(super) fn compact(arguments: FuncArgs) -> Result<Value, String> {
    let [list] = values(arguments)?;
    let is_present = |value: &Value| !value.is_null() && value.as_str() != Some("");
    let present = to_list(list)?.into_iter().filter(is_present);
    Ok(Value::Array(present.collect()))
}

pub(super) fn contains(arguments: FuncArgs) -> Result<Value, String> {
    let [list, value] = values(arguments)?;
    Ok(to_list(list)?.contains(&value).into())
}

pub(super) fn distinct(arguments: FuncArgs) -> Result<Value, String> {
    let [list] = values(arguments)?;
    let mut seen = Vec::new();
    for element in unify_types(to_list(list)?)? {
        if !seen.contains(&element) {
            seen.push(element);
        }
    }
    Ok(Value::Array(seen))
}

/// The element at an index, which wraps around.
pub(super) fn element(arguments: FuncArgs) -> Result<Value, String> {
    let [list, index] = values(arguments)?;
    let (mut list, index) = (to_list(list)?, index.as_i64());
    let index = index.ok_or("the second argument must be an integer")?;
    let length = i64::try_from(list.len()).unwrap_or(i64::MAX);
    let position = index
        .checked_rem_euclid(length)
        .ok_or("the list is empty")?;
    Ok(list.swap_remove(usize::try_from(position).unwrap_or(0)))
}

/// The keys, sorted.
pub(super) fn keys(arguments: FuncArgs) -> Result<Value, String> {
    let [object] = values(arguments)?;
    let mut names: Vec<_> = to_object(object)?
        .into_iter()
        .map(|(name, _)| name)
        .collect();
    names.sort();
    Ok(names.into())
}

/// The values, in key order.
pub(super) fn values_of(arguments: FuncArgs) -> Result<Value, String> {
    let [object] = values(arguments)?;
    let mut fields: Vec<_> = to_object(object)?.into_iter().collect();
    fields.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(Value::Array(
        fields.into_iter().map(|(_, value)| value).collect(),
    ))
}

/// The only element, or null.
pub(super) fn one(arguments: FuncArgs) -> Result<Value, String> {
    let [list] = values(arguments)?;
    let mut elements = to_list(list)?.into_iter();
    match (elements.next(), elements.next()) {
        (first, None) => Ok(first.unwrap_or(Value::Null)),
        _ => Err("the list has more than one element".to_owned()),
    }
}

pub(super) fn max(arguments: FuncArgs) -> Result<Value, String> {
    extreme(arguments, |one, other| one > other)
}

pub(super) fn min(arguments: FuncArgs) -> Result<Value, String> {
    extreme(arguments, |one, other| one < other)
}

fn extreme(arguments: FuncArgs, wins: fn(&Number, &Number) -> bool) -> Result<Value, String> {
    let mut found: Option<Number> = None;
    for value in arguments.into_values() {
        let number = to_number(&value)?;
        if found.is_none_or(|other| wins(&number, &other)) {
            found = Some(number);
        }
    }
    found
        .map(Value::from)
        .ok_or_else(|| "expected numbers".to_owned())
}

pub(super) fn tobool(arguments: FuncArgs) -> Result<Value, String> {
    convert_argument(arguments, AttributeType::Bool)
}

pub(super) fn tonumber(arguments: FuncArgs) -> Result<Value, String> {
    if let [text @ Value::String(_)] = &arguments[..]
        && let Err(error) = to_number(text)
        && is_unsupported(&error)
    {
        return Err(error);
    }
    convert_argument(arguments, AttributeType::Number)
}

fn convert_argument(arguments: FuncArgs, kind: AttributeType) -> Result<Value, String> {
    let [value] = values(arguments)?;
    if value.is_null() {
        return Ok(value);
    }
    let error = || format!("cannot convert the value to {kind}");
    let converted = convert(&value, kind).map_err(|_| error())?;
    hcl::to_value(converted).map_err(|_| error())
}
