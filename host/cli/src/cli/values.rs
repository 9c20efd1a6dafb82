//! Types and parsers for the option values that several commands share.

use std::time::Duration;

use clap::ValueEnum;
use keyhost::tofu::OtherMethod;
use keyhost_policy::descriptor::is_name;
use keyhost_policy::duration;
use keyhost_policy::limits::Unit;

use crate::error::UsageError;

/// The value of `--format`.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Text,
    Json,
}

/// Splits `NAME=VALUE`. The error does not quote the argument, which may be a secret.
pub(crate) fn variable(text: &str) -> Result<(String, String), UsageError> {
    let (name, value) = text
        .split_once('=')
        .filter(|(name, _)| is_name(name))
        .ok_or(UsageError::new("expected NAME=VALUE after -var"))?;
    Ok((name.to_owned(), value.to_owned()))
}

pub(super) fn parse_bytes(text: &str) -> Result<u64, String> {
    Unit::Bytes
        .parse(text)
        .filter(|amount| *amount > 0)
        .ok_or_else(|| format!("expected {}", Unit::Bytes.form()))
}

pub(super) fn parse_duration(text: &str) -> Result<Duration, String> {
    duration::parse_or_seconds(text).ok_or_else(|| format!("expected {}", duration::FORM))
}

pub(crate) fn parse_time_limit(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("expected a duration of more than 0s".to_owned()),
        limit => Ok(limit),
    }
}

pub(super) fn parse_method(text: &str) -> Result<OtherMethod, &'static str> {
    let parts: Vec<_> = text.split('.').collect();
    match parts[..] {
        ["unencrypted"] => Ok(OtherMethod::Unencrypted),
        ["opentofu"] => Ok(OtherMethod::OpenTofu),
        ["method", kind, name] if is_name(kind) && is_name(name) => {
            Ok(OtherMethod::Module(text.to_owned()))
        }
        _ => Err("expected unencrypted, opentofu or method.TYPE.NAME"),
    }
}

pub(super) fn parse_old_method(text: &str) -> Result<OtherMethod, &'static str> {
    match text {
        "parent" => Ok(OtherMethod::Parent),
        _ => parse_method(text).or(Err(
            "expected unencrypted, opentofu, parent or method.TYPE.NAME",
        )),
    }
}

/// The inverse of [`parse_old_method`].
pub(crate) fn method_name(method: &OtherMethod) -> &str {
    match method {
        OtherMethod::Unencrypted => "unencrypted",
        OtherMethod::OpenTofu => "opentofu",
        OtherMethod::Module(address) => address,
        _ => "parent",
    }
}
