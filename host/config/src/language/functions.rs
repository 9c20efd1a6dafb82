//! The functions that configurations may call: those of OpenTofu's pure functions whose results
//! keyhost can reproduce. <https://opentofu.org/docs/language/functions/>
//!
//! Errors never show a value, because it may be secret.

mod arguments;
mod collections;
mod encoding;
pub(crate) mod files;
mod format;
mod hashes;
pub(crate) mod json;
mod lists;
mod network;
mod numbers;
mod regex;
mod text;
mod yaml;

use std::cmp::Ordering;

use super::failure::{Failure, Result, unsupported};
use super::limit::spend;
use super::number::Number;
use super::types::Collection::{List, Map, Set};
use super::types::Type;
use super::value::Value;
use arguments::values;
use collections::convert;
use hashes::{BASE64, HEX, MD5, SHA1, SHA256, SHA512};

type Function = fn(&[Value]) -> Result<Value>;

/// Sorted by name.
type Table = &'static [(&'static str, Function)];

/// Every function, by the type of its result. `can` and `try` are listed only for their names: their
/// arguments may fail, so the interpreter evaluates them itself.
static FUNCTIONS: [(Option<Type>, Table); 4] = [
    (Some(Type::String), STRINGS),
    (Some(Type::Number), NUMBERS),
    (Some(Type::Bool), FLAGS),
    (None, OTHERS),
];

const STRINGS: Table = &[
    ("abspath", files::abspath),
    ("base64decode", encoding::base64decode),
    ("base64encode", encoding::base64encode),
    ("base64sha256", |it| hashes::of_text(it, SHA256, BASE64)),
    ("base64sha512", |it| hashes::of_text(it, SHA512, BASE64)),
    ("basename", files::basename),
    ("chomp", text::chomp),
    ("cidrhost", network::cidrhost),
    ("cidrnetmask", network::cidrnetmask),
    ("cidrsubnet", network::cidrsubnet),
    ("dirname", files::dirname),
    ("file", files::file),
    ("filebase64", files::filebase64),
    ("filebase64sha256", |it| hashes::of_file(it, SHA256, BASE64)),
    ("filebase64sha512", |it| hashes::of_file(it, SHA512, BASE64)),
    ("filemd5", |it| hashes::of_file(it, MD5, HEX)),
    ("filesha1", |it| hashes::of_file(it, SHA1, HEX)),
    ("filesha256", |it| hashes::of_file(it, SHA256, HEX)),
    ("filesha512", |it| hashes::of_file(it, SHA512, HEX)),
    ("format", format::format),
    ("indent", text::indent),
    ("join", text::join),
    ("jsonencode", json::jsonencode),
    ("lower", text::lower),
    ("md5", |it| hashes::of_text(it, MD5, HEX)),
    ("pathexpand", files::pathexpand),
    ("replace", regex::replace),
    ("sha1", |it| hashes::of_text(it, SHA1, HEX)),
    ("sha256", |it| hashes::of_text(it, SHA256, HEX)),
    ("sha512", |it| hashes::of_text(it, SHA512, HEX)),
    ("strrev", text::strrev),
    ("substr", text::substr),
    ("textdecodebase64", encoding::textdecodebase64),
    ("textencodebase64", encoding::textencodebase64),
    ("title", text::title),
    ("tostring", |it| convert(it, &Type::String)),
    ("trim", text::trim),
    ("trimprefix", text::trimprefix),
    ("trimspace", text::trimspace),
    ("trimsuffix", text::trimsuffix),
    ("upper", text::upper),
    ("urldecode", encoding::urldecode),
    ("urlencode", encoding::urlencode),
    ("uuidv5", hashes::uuidv5),
];

const NUMBERS: Table = &[
    ("abs", |it| numbers::map(it, Number::abs)),
    ("ceil", |it| numbers::map(it, |it| it.round(true))),
    ("floor", |it| numbers::map(it, |it| it.round(false))),
    ("index", lists::index),
    ("length", collections::length),
    ("max", |it| numbers::extreme(it, Ordering::Greater)),
    ("min", |it| numbers::extreme(it, Ordering::Less)),
    ("parseint", numbers::parseint),
    ("pow", numbers::pow),
    ("signum", numbers::signum),
    ("sum", numbers::sum),
    ("tonumber", |it| convert(it, &Type::Number)),
];

const FLAGS: Table = &[
    ("alltrue", |it| {
        Ok((!lists::flags(it)?.contains(&false)).into())
    }),
    ("anytrue", |it| Ok(lists::flags(it)?.contains(&true).into())),
    ("can", identity),
    ("cidrcontains", network::cidrcontains),
    ("contains", lists::contains),
    ("endswith", text::endswith),
    ("fileexists", files::fileexists),
    ("startswith", text::startswith),
    ("strcontains", text::strcontains),
    ("tobool", |it| convert(it, &Type::Bool)),
];

const OTHERS: Table = &[
    ("chunklist", lists::chunklist),
    ("cidrsubnets", network::cidrsubnets),
    ("coalesce", collections::coalesce),
    ("coalescelist", lists::coalescelist),
    ("compact", lists::compact),
    ("concat", lists::concat),
    ("csvdecode", encoding::csvdecode),
    ("distinct", lists::distinct),
    ("element", lists::element),
    ("flatten", lists::flatten),
    ("formatlist", format::formatlist),
    ("jsondecode", json::jsondecode),
    ("keys", collections::keys),
    ("lookup", collections::lookup),
    ("matchkeys", lists::matchkeys),
    ("merge", collections::merge),
    ("nonsensitive", identity),
    ("one", lists::one),
    ("range", numbers::range),
    ("regex", regex::regex),
    ("regexall", regex::regexall),
    ("reverse", lists::reverse),
    ("sensitive", identity),
    ("setintersection", |it| lists::filter_set(it, true)),
    ("setsubtract", |it| {
        lists::filter_set(values::<2>(it)?, false)
    }),
    ("setunion", lists::setunion),
    ("slice", lists::slice),
    ("sort", lists::sort),
    ("split", text::split),
    ("tolist", |it| convert(it, &List.of(Type::Any))),
    ("tomap", |it| convert(it, &Map.of(Type::Any))),
    ("toset", |it| convert(it, &Set.of(Type::Any))),
    ("transpose", collections::transpose),
    ("try", identity),
    ("values", collections::values_of),
    ("yamldecode", |it| yaml::yamldecode(it, false)),
    ("zipmap", collections::zipmap),
];

fn find(name: &str) -> Option<(Option<Type>, Function)> {
    FUNCTIONS.iter().find_map(|(kind, table)| {
        let index = table.binary_search_by_key(&name, |it| it.0).ok()?;
        Some((kind.clone(), table[index].1))
    })
}

/// Whether a function named `name` exists.
pub(super) fn is_known(name: &str) -> bool {
    find(name).is_some()
}

/// The type of a function's result, unless it depends on the arguments or is a collection.
pub(super) fn result_type(name: &str) -> Option<Type> {
    find(name)?.0
}

/// The names of all functions, for messages.
pub(super) fn names() -> String {
    let mut names: Vec<_> = FUNCTIONS
        .iter()
        .flat_map(|it| it.1)
        .map(|it| it.0)
        .collect();
    names.sort_unstable();
    names.join(", ")
}

pub(super) fn call(name: &str, arguments: &[Value], is_in_try: bool) -> Result<Value> {
    let (_, function) = find(name).ok_or_else(|| unsupported("this function"))?;
    // These do not walk their collection, so a loop may call them on a large one.
    if matches!(name, "element" | "length" | "lookup") {
        return function(arguments);
    }
    if name != "keys" {
        arguments.iter().try_for_each(|it| spend(it.size().bytes))?;
    }
    let is_null_object = |it: &Value| matches!(it, Value::Null(Type::Object(_)));
    let result = match (name, is_in_try) {
        ("contains", true) if matches!(arguments, [Value::Sequence(..), Value::Null(_)]) => {
            Err(depends_on_version())
        }
        ("merge", true) if !arguments.is_empty() && arguments.iter().all(is_null_object) => {
            Err(depends_on_version())
        }
        ("yamldecode", true) => yaml::yamldecode(arguments, true),
        _ => function(arguments),
    }?;
    spend(result.size().bytes).map(|()| result)
}

/// For a call that has a value only in newer versions. Outside `try` and `can`, that value is
/// safe, because an older OpenTofu has no other.
fn depends_on_version() -> Failure {
    unsupported("these arguments inside `try` or `can`, because OpenTofu 1.11 rejects them")
}

fn identity(arguments: &[Value]) -> Result<Value> {
    let [value] = values(arguments)?;
    Ok(value.clone())
}

#[cfg(test)]
mod tests;
