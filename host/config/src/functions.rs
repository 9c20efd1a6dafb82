//! The functions that configurations may call: those of OpenTofu's pure functions whose results
//! keyhost can reproduce. <https://opentofu.org/docs/language/functions/>
//!
//! Errors never show a value, because it may be secret.

mod arguments;
pub(crate) mod collections;
mod encoding;
mod exact;
pub(crate) mod files;
mod format;
mod hashes;
pub(crate) mod lists;
mod network;
mod numbers;
pub(super) mod operators;
mod paths;
mod text;
pub(super) mod try_can;

use hcl::Value;
use hcl::eval::{Context, FuncArgs, FuncDef, ParamType};

use arguments::values;
use hashes::{BASE64, HEX, MD5, SHA1, SHA256, SHA512};
use try_can::{CAN, TRY};

type Function = fn(FuncArgs) -> Result<Value, String>;

/// Every function, by name.
const FUNCTIONS: [(&str, Function); 103] = [
    ("abs", numbers::abs),
    ("abspath", files::abspath),
    ("alltrue", |it| {
        Ok((!lists::flags(it)?.contains(&false)).into())
    }),
    ("anytrue", |it| Ok(lists::flags(it)?.contains(&true).into())),
    ("base64decode", encoding::base64decode),
    ("base64encode", encoding::base64encode),
    ("base64sha256", |it| hashes::of_text(it, SHA256, BASE64)),
    ("base64sha512", |it| hashes::of_text(it, SHA512, BASE64)),
    ("basename", paths::basename),
    ("ceil", |it| numbers::round(it, f64::ceil)),
    ("chomp", text::chomp),
    ("chunklist", lists::chunklist),
    ("cidrcontains", network::cidrcontains),
    ("cidrhost", network::cidrhost),
    ("cidrnetmask", network::cidrnetmask),
    ("cidrsubnet", network::cidrsubnet),
    ("cidrsubnets", network::cidrsubnets),
    ("coalesce", collections::coalesce),
    ("coalescelist", lists::coalescelist),
    ("compact", collections::compact),
    ("concat", collections::concat),
    ("contains", collections::contains),
    ("csvdecode", encoding::csvdecode),
    ("dirname", paths::dirname),
    ("distinct", collections::distinct),
    ("element", collections::element),
    ("endswith", text::endswith),
    ("file", files::file),
    ("filebase64", files::filebase64),
    ("filebase64sha256", |it| hashes::of_file(it, SHA256, BASE64)),
    ("filebase64sha512", |it| hashes::of_file(it, SHA512, BASE64)),
    ("fileexists", files::fileexists),
    ("filemd5", |it| hashes::of_file(it, MD5, HEX)),
    ("filesha1", |it| hashes::of_file(it, SHA1, HEX)),
    ("filesha256", |it| hashes::of_file(it, SHA256, HEX)),
    ("filesha512", |it| hashes::of_file(it, SHA512, HEX)),
    ("flatten", collections::flatten),
    ("floor", |it| numbers::round(it, f64::floor)),
    ("format", format::format),
    ("formatlist", format::formatlist),
    ("indent", text::indent),
    ("index", lists::index),
    ("join", text::join),
    ("jsondecode", encoding::jsondecode),
    ("jsonencode", encoding::jsonencode),
    ("keys", collections::keys),
    ("length", collections::length),
    ("lookup", collections::lookup),
    ("lower", text::lower),
    ("matchkeys", lists::matchkeys),
    ("max", collections::max),
    ("md5", |it| hashes::of_text(it, MD5, HEX)),
    ("merge", collections::merge),
    ("min", collections::min),
    ("nonsensitive", identity),
    ("one", collections::one),
    ("parseint", numbers::parseint),
    ("pathexpand", files::pathexpand),
    ("pow", numbers::pow),
    ("range", numbers::range),
    ("regex", text::regex),
    ("regexall", text::regexall),
    ("replace", text::replace),
    ("reverse", lists::reverse),
    ("sensitive", identity),
    ("setintersection", lists::setintersection),
    ("setsubtract", lists::setsubtract),
    ("setunion", lists::setunion),
    ("sha1", |it| hashes::of_text(it, SHA1, HEX)),
    ("sha256", |it| hashes::of_text(it, SHA256, HEX)),
    ("sha512", |it| hashes::of_text(it, SHA512, HEX)),
    ("signum", numbers::signum),
    ("slice", lists::slice),
    ("sort", lists::sort),
    ("split", text::split),
    ("startswith", text::startswith),
    ("strcontains", text::strcontains),
    ("strrev", text::strrev),
    ("substr", text::substr),
    ("sum", numbers::sum),
    ("textdecodebase64", encoding::textdecodebase64),
    ("textencodebase64", encoding::textencodebase64),
    ("title", text::title),
    ("tobool", collections::tobool),
    ("tolist", collections::tolist),
    ("tomap", lists::tomap),
    ("tonumber", collections::tonumber),
    ("toset", collections::toset),
    ("tostring", text::tostring),
    ("transpose", lists::transpose),
    ("trim", text::trim),
    ("trimprefix", text::trimprefix),
    ("trimspace", text::trimspace),
    ("trimsuffix", text::trimsuffix),
    ("upper", text::upper),
    ("urldecode", encoding::urldecode),
    ("urlencode", encoding::urlencode),
    ("uuidv5", hashes::uuidv5),
    ("values", collections::values_of),
    ("yamldecode", encoding::yamldecode),
    ("zipmap", lists::zipmap),
    // The arguments of `can` and `try` may fail, so `try_can` resolves these calls before
    // evaluation. `identity` is only a placeholder.
    (CAN, identity),
    (TRY, identity),
];

/// Whether a function named `name` exists.
pub(super) fn is_known(name: &str) -> bool {
    FUNCTIONS.iter().any(|(known, _)| *known == name)
}

/// The names of all functions, for messages.
pub(super) fn names() -> String {
    FUNCTIONS.map(|(name, _)| name).join(", ")
}

/// Declares every function. Each one checks its own arguments, because the errors of the `hcl`
/// crate's checks would reveal values.
pub(super) fn declare(context: &mut Context<'_>) {
    for (name, function) in FUNCTIONS.into_iter().chain(operators::FUNCTIONS) {
        let any = FuncDef::builder().variadic_param(ParamType::Any);
        context.declare_func(name, any.build(function));
    }
}

fn identity(arguments: FuncArgs) -> Result<Value, String> {
    let [value] = values(arguments)?;
    Ok(value)
}

#[cfg(test)]
mod tests;
