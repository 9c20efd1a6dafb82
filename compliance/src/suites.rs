//! The checks, one file for each suite.

pub(crate) mod properties;
pub(crate) mod upgrade;

mod build;
mod completeness;
mod credentials;
mod descriptor;
mod ephemeral;
mod examples;
mod foreign_responses;
mod hostile_metadata;
mod kms;
mod limits;
mod metadata;
mod parameter;
mod parsing;
mod provide;
mod secrecy;
mod service;
mod variations;

use keyhost_policy::kind::PluginKind;

use crate::check::{Check, Requirement};

/// Every check, in the order in which they run.
pub fn checks() -> Vec<Check> {
    let kms: Vec<_> = kms::checks()
        .map(|check| check.requires(Requirement::Kms))
        .collect();
    let suites = [
        (None, descriptor::CHECKS),
        (None, parsing::CHECKS),
        (None, build::CHECKS),
        (Some(PluginKind::KeyProvider), metadata::CHECKS),
        (Some(PluginKind::KeyProvider), provide::CHECKS),
        (None, completeness::CHECKS),
        (Some(PluginKind::KeyProvider), hostile_metadata::CHECKS),
        (Some(PluginKind::KeyProvider), service::CHECKS),
        (Some(PluginKind::KeyProvider), &kms[..]),
        (None, properties::CHECKS),
        (None, secrecy::CHECKS),
        (None, limits::CHECKS),
        (Some(PluginKind::CredentialsHelper), credentials::CHECKS),
        (Some(PluginKind::EphemeralResource), ephemeral::CHECKS),
        (None, examples::CHECKS),
        (None, upgrade::CHECKS),
    ];

    suites
        .into_iter()
        .flat_map(|(kind, checks)| {
            checks.iter().map(move |check| Check {
                kind: check.kind.or(kind),
                ..*check
            })
        })
        .collect()
}

/// The names of the suites, in the order in which `checks` returns them.
pub(crate) fn names() -> Vec<&'static str> {
    let mut names: Vec<_> = checks().iter().map(Check::suite).collect();
    names.dedup();
    names
}
