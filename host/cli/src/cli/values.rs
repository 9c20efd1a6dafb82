//! Types and parsers for the option values that several commands share.

use std::path::Path;
use std::time::Duration;

use clap::ValueEnum;
use keyhost_config::paths::canonical;
use keyhost_keys::migration::OtherMethod;
use keyhost_policy::descriptor::is_name;
use keyhost_policy::duration;
use keyhost_policy::limits::Unit;
use keyhost_secrets::message::shell_word;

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
        _ if Path::new(text).is_file() => {
            parse_method(text).or(Ok(OtherMethod::KeyFile(text.into())))
        }
        _ => parse_method(text).or(Err(
            "expected unencrypted, opentofu, parent, method.TYPE.NAME or an existing key file",
        )),
    }
}

/// The inverse of [`parse_old_method`], as a shell word that works in any directory.
pub(crate) fn method_name(method: &OtherMethod) -> String {
    match method {
        OtherMethod::Unencrypted => "unencrypted".to_owned(),
        OtherMethod::OpenTofu => "opentofu".to_owned(),
        OtherMethod::Module(address) => address.clone(),
        OtherMethod::KeyFile(file) => shell_word(&canonical(file).to_string_lossy()),
        _ => "parent".to_owned(),
    }
}
