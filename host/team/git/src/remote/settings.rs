//! Git's settings, as `git config --list` prints them and `GIT_CONFIG_COUNT` passes them on.
//!
//! A key or a value can hold a token, so neither is ever shown.

use std::env;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Command;

use keyhost_secrets::message::Message;

use crate::output;

/// The starts of the keys that say how to reach any server.
const TRANSPORT: [&str; 6] = [
    "core.gitproxy",
    "core.sshcommand",
    "credential.",
    "http.",
    "protocol.",
    "ssh.",
];

/// The keys in a remote's own section that say how to reach it.
const REMOTE_TRANSPORT: [&str; 4] = ["proxy", "proxyauthmethod", "uploadpack", "vcs"];

/// Keys and values, in the order in which Git reads them.
#[derive(Clone, Default)]
pub(crate) struct Settings(pub(super) Vec<(OsString, OsString)>);

impl Settings {
    /// All settings that apply in a clone, including those of its `includeIf` files.
    pub(crate) fn of_clone(top: &Path) -> Result<Self, Message> {
        Ok(Self::parse(&output(top, &["config", "--list", "-z"])?))
    }

    pub(super) fn of_environment() -> Self {
        let count = env::var("GIT_CONFIG_COUNT").unwrap_or_default();
        let entries = (0..count.parse().unwrap_or(0_usize)).map_while(|index| {
            env::var_os(format!("GIT_CONFIG_KEY_{index}"))
                .zip(env::var_os(format!("GIT_CONFIG_VALUE_{index}")))
        });
        Self(entries.collect())
    }

    /// Each entry has a key, a line break, a value and a null byte. A lone key means `true`.
    pub(super) fn parse(printed: &[u8]) -> Self {
        let mut settings = Self::default();
        for entry in printed.split(|byte| *byte == 0) {
            let mut parts = entry.splitn(2, |byte| *byte == b'\n');
            if let Some(key) = parts.next().filter(|key| !key.is_empty()) {
                let value = parts.next().unwrap_or(b"true");
                settings.push(OsStr::from_bytes(key), OsStr::from_bytes(value));
            }
        }
        settings
    }

    pub(super) fn push(&mut self, key: impl Into<OsString>, value: impl Into<OsString>) {
        self.0.push((key.into(), value.into()));
    }

    pub(super) fn append(&mut self, later: Self) {
        self.0.extend(later.0);
    }

    /// The names of the remotes that have a URL. `git remote` would also list `origin` for a global
    /// setting such as `remote.origin.prune`.
    pub(crate) fn remotes(&self) -> Vec<&str> {
        let mut names: Vec<_> = self
            .0
            .iter()
            .filter_map(|(key, _)| key.to_str()?.strip_prefix("remote.")?.strip_suffix(".url"))
            .collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Whether the clone was made with `--filter`, and so may lack the files of a commit that it has.
    pub(crate) fn is_partial_clone(&self) -> bool {
        self.0.iter().any(|(key, _)| {
            key == "extensions.partialclone" || key.as_bytes().ends_with(b".promisor")
        })
    }

    pub(super) fn object_format(&self) -> &str {
        let is_sha256 = self
            .0
            .iter()
            .any(|(key, value)| key == "extensions.objectformat" && value == "sha256");
        if is_sha256 { "sha256" } else { "sha1" }
    }

    /// Leaves out one occurrence of each of the `others`.
    pub(super) fn without(&self, others: &Self) -> Self {
        let mut rest = self.0.clone();
        for other in &others.0 {
            if let Some(index) = rest.iter().position(|entry| entry == other) {
                rest.remove(index);
            }
        }
        Self(rest)
    }

    /// The settings that say how to reach `remote`, for a repository that calls it `new_name`.
    pub(super) fn of_transport(self, remote: &str, new_name: &str) -> Self {
        let section = format!("remote.{remote}.");
        let mut selected = Self::default();
        for (key, value) in self.0 {
            let text = key.to_string_lossy();
            if let Some(name) = text.strip_prefix(&section) {
                if REMOTE_TRANSPORT.contains(&name) {
                    selected.push(format!("remote.{new_name}.{name}"), value);
                }
            } else if TRANSPORT.iter().any(|start| text.starts_with(start)) {
                selected.push(key, value);
            }
        }
        selected
    }

    /// Replaces the settings in the environment of `git`.
    pub(super) fn pass_to(&self, git: &mut Command) {
        git.env("GIT_CONFIG_COUNT", self.0.len().to_string());
        for (index, (key, value)) in self.0.iter().enumerate() {
            git.env(format!("GIT_CONFIG_KEY_{index}"), key);
            git.env(format!("GIT_CONFIG_VALUE_{index}"), value);
        }
    }
}
