//! Functions that search, reorder, split and combine collections.

use std::collections::BTreeMap;

use hcl::eval::FuncArgs;
use hcl::{Map, Value};

use super::arguments::{to_list, to_object, to_text, values};
use super::collections::set;
use super::exact::{check_size, to_count, to_uniform_list, uniform, unsupported};
use crate::convert::parse_bool;

/// The elements of a list of booleans. Null counts as false.
pub(super) fn flags(arguments: FuncArgs) -> Result<Vec<bool>, String> {
    let [list] = values(arguments)?;
    let flag = |value: Value| match value {
        Value::Null => Some(false),
        Value::String(text) => parse_bool(&text),
        value => value.as_bool(),
    };
    let flags: Option<_> = to_list(list)?.into_iter().map(flag).collect();
    flags.ok_or_else(|| "expected a list of booleans".to_owned())
}

pub(super) fn chunklist(arguments: FuncArgs) -> Result<Value, String> {
    let [list, size] = values(arguments)?;
    let list = to_uniform_list(list)?;
    let size = match to_count(&size)? {
        0 => usize::MAX,
        size => size,
    };
    Ok(list.chunks(size).map(<[Value]>::to_vec).collect())
}

pub(super) fn coalescelist(arguments: FuncArgs) -> Result<Value, String> {
    let lists = arguments.into_values().into_iter().map(to_list);
    let lists: Result<Vec<_>, _> = lists.collect();
    let lists = lists.map_err(|_| unsupported("arguments other than lists"))?;
    let found = lists.into_iter().find(|list| !list.is_empty());
    found
        .map(Value::Array)
        .ok_or_else(|| "all lists are empty".to_owned())
}

pub(super) fn index(arguments: FuncArgs) -> Result<Value, String> {
    let [list, value] = values(arguments)?;
    let mut list = uniform([to_list(list)?, vec![value]].concat())?;
    let value = list.pop();
    let position = list.iter().position(|it| Some(it) == value.as_ref());
    position
        .map(Value::from)
        .ok_or_else(|| "the list does not contain the value".to_owned())
}

pub(super) fn matchkeys(arguments: FuncArgs) -> Result<Value, String> {
    let [list, keys, wanted] = values(arguments)?;
    let (list, keys) = (to_uniform_list(list)?, to_list(keys)?);
    if list.len() != keys.len() {
        return Err("the values and the keys differ in length".to_owned());
    }
    let all = uniform([keys, to_list(wanted)?].concat())?;
    let (keys, wanted) = all.split_at(list.len());
    let pairs = list.into_iter().zip(keys);
    Ok(pairs
        .filter(|(_, key)| wanted.contains(key))
        .map(|(value, _)| value)
        .collect())
}

pub(super) fn reverse(arguments: FuncArgs) -> Result<Value, String> {
    let [list] = values(arguments)?;
    Ok(to_list(list)?.into_iter().rev().collect())
}

/// The functions whose result is a set.
pub(crate) const SET_OPERATIONS: [&str; 3] = ["setintersection", "setsubtract", "setunion"];

/// The elements of all the arguments for which `keeps` holds, given which arguments contain them.
fn combine(arguments: Vec<Value>, keeps: fn(&[bool]) -> bool) -> Result<Value, String> {
    let sets: Result<Vec<_>, _> = arguments.into_iter().map(to_uniform_list).collect();
    let sets = sets?;
    if sets.is_empty() {
        return Err("expected at least one set".to_owned());
    }
    let mut all = set(uniform(sets.concat())?);
    all.retain(|value| {
        keeps(
            &sets
                .iter()
                .map(|set| set.contains(value))
                .collect::<Vec<_>>(),
        )
    });
    Ok(Value::Array(all))
}

pub(super) fn setintersection(arguments: FuncArgs) -> Result<Value, String> {
    combine(arguments.into_values(), |found| !found.contains(&false))
}

pub(super) fn setsubtract(arguments: FuncArgs) -> Result<Value, String> {
    combine(values::<2>(arguments)?.into(), |found| {
        found == [true, false]
    })
}

pub(super) fn setunion(arguments: FuncArgs) -> Result<Value, String> {
    combine(arguments.into_values(), |_| true)
}

pub(super) fn slice(arguments: FuncArgs) -> Result<Value, String> {
    let [list, start, end] = values(arguments)?;
    let list = to_list(list)?;
    let part = list.get(to_count(&start)?..to_count(&end)?);
    Ok(part.ok_or("the indexes are out of range")?.to_vec().into())
}

pub(super) fn sort(arguments: FuncArgs) -> Result<Value, String> {
    let [list] = values(arguments)?;
    let mut texts = texts(list)?;
    texts.sort();
    Ok(texts.into())
}

pub(super) fn tomap(arguments: FuncArgs) -> Result<Value, String> {
    let [value] = values(arguments)?;
    if !value.is_null() {
        uniform(to_object(value.clone())?.into_values().collect())?;
    }
    Ok(value)
}

pub(super) fn transpose(arguments: FuncArgs) -> Result<Value, String> {
    let [object] = values(arguments)?;
    let mut fields = to_object(crate::nfc::value(object))?;
    fields.sort_keys();
    let (mut transposed, mut size) = (BTreeMap::<_, Vec<_>>::new(), 0);
    for (key, list) in fields {
        for text in texts(list)? {
            size += key.len();
            check_size(size)?;
            transposed.entry(text).or_default().push(key.clone());
        }
    }
    let fields = transposed.into_iter().map(|(key, list)| (key, list.into()));
    Ok(Value::Object(fields.collect()))
}

pub(super) fn zipmap(arguments: FuncArgs) -> Result<Value, String> {
    let [keys, list] = values(arguments)?;
    let (keys, list) = (texts(keys)?, to_list(list)?);
    if keys.len() != list.len() {
        return Err("the keys and the values differ in length".to_owned());
    }
    Ok(Value::Object(
        keys.into_iter().zip(list).collect::<Map<_, _>>(),
    ))
}

fn texts(list: Value) -> Result<Vec<String>, String> {
    to_list(list)?.into_iter().map(to_text).collect()
}
