//! The functions that configurations may call: the subset of OpenTofu's that is useful for secrets
//! and methods, with the same semantics. <https://opentofu.org/docs/language/functions/>
//!
//! Errors never show a value, because it may be secret.

mod arguments;
pub(crate) mod collections;
mod encoding;
pub(crate) mod files;
mod format;
pub(super) mod operators;
mod text;
pub(super) mod try_can;

use hcl::Value;
use hcl::eval::{Context, FuncArgs, FuncDef, ParamType};

use arguments::values;
use try_can::{CAN, TRY};

type Function = fn(FuncArgs) -> Result<Value, String>;

/// Every function, by name.
const FUNCTIONS: [(&str, Function); 51] = [
    ("abspath", files::abspath),
    ("base64decode", encoding::base64decode),
    ("base64encode", encoding::base64encode),
    ("chomp", text::chomp),
    ("coalesce", collections::coalesce),
    ("compact", collections::compact),
    ("concat", collections::concat),
    ("contains", collections::contains),
    ("distinct", collections::distinct),
    ("element", collections::element),
    ("endswith", text::endswith),
    ("file", files::file),
    ("filebase64", files::filebase64),
    ("fileexists", files::fileexists),
    ("flatten", collections::flatten),
    ("format", format::format),
    ("join", text::join),
    ("jsondecode", encoding::jsondecode),
    ("jsonencode", encoding::jsonencode),
    ("keys", collections::keys),
    ("length", collections::length),
    ("lookup", collections::lookup),
    ("lower", text::lower),
    ("max", collections::max),
    ("merge", collections::merge),
    ("min", collections::min),
    ("nonsensitive", identity),
    ("one", collections::one),
    ("pathexpand", files::pathexpand),
    ("regex", text::regex),
    ("regexall", text::regexall),
    ("replace", text::replace),
    ("sensitive", identity),
    ("sha256", encoding::sha256),
    ("split", text::split),
    ("startswith", text::startswith),
    ("substr", text::substr),
    ("tobool", collections::tobool),
    ("tolist", collections::tolist),
    ("tonumber", collections::tonumber),
    ("toset", collections::toset),
    ("tostring", text::tostring),
    ("trim", text::trim),
    ("trimprefix", text::trimprefix),
    ("trimspace", text::trimspace),
    ("trimsuffix", text::trimsuffix),
    ("upper", text::upper),
    ("values", collections::values_of),
    ("yamldecode", encoding::yamldecode),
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
