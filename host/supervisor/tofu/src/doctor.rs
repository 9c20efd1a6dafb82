//! `keyhost doctor`: tries a configuration's methods, key providers, members, helpers and leases.
//!
//! A block is reported as [working](Row::Working) only if it was used, since one that merely loads
//! may have an expired token. What this user cannot try is a note. The trials continue after a
//! failure. Keys are discarded and leases closed, and no state, store or configuration is changed.
//!
//! Under `keyhost exec`, only its *agent* (the key server) has the secrets. The methods then get
//! their keys from it, and the other blocks are not tried.

mod clients;
mod components;
mod keys;
mod plugins;
mod secret_files;
mod team;

use std::path::Path;
use std::sync::Arc;

use keyhost_config::Config;
use keyhost_config::paths::canonical;
use keyhost_keys::error::Error;
use keyhost_keys::key_provider::KeyProviders;
use keyhost_policy::log::LogSink;
use keyhost_sandbox::component::cache::Cache;
use keyhost_secrets::message::Message;

use crate::agent::{Agent, Options};
use crate::checkout::{Checkout, Source};
use crate::findings::{self, Detail, Finding, Kind};
use crate::inventory::Inventory;
use crate::safeguards::diagnosis;

pub use clients::of_machine;

/// One result.
#[derive(Clone, PartialEq, Eq)]
pub enum Row {
    /// A subject that was tried and works.
    Working {
        /// Its name, such as a block's address.
        subject: String,
        /// What it did.
        text: String,
    },
    /// A problem or a note.
    Finding(Finding),
}

/// A configuration, and what is needed to try it.
pub struct Doctor<'a> {
    /// The configuration.
    pub config: &'a Config,
    /// Creates its key providers, and the agent that decrypts local states.
    pub options: Options,
    /// The directory of the module whose states it encrypts, unless another configuration does.
    pub module: Option<&'a Path>,
    /// Whether the keys come from the agent of an enclosing `keyhost exec`.
    pub is_under_exec: bool,
    /// Has the files around the module.
    pub source: &'a Source,
    /// Returns the compile cache.
    pub cache: &'a dyn Fn() -> Cache,
    /// Receives the components' logs.
    pub log: Arc<dyn LogSink>,
    /// Is called before a lease is opened, so that the caller can defer Ctrl-C until it is closed.
    pub before_lease: &'a dyn Fn(),
}

#[derive(Default)]
struct Report {
    rows: Vec<Row>,
}

impl Doctor<'_> {
    /// Runs every trial, and adds the findings of the module's [`Checkout`]. `inventory` evaluates
    /// the backends there, and is needed only if there is a module.
    pub fn examine(&self, inventory: Option<&mut Inventory<'_>>) -> Vec<Row> {
        let mut report = Report::default();
        let providers = self.providers();
        let checkout = Checkout::read(
            self.source,
            self.module.unwrap_or(Path::new("")),
            &self.options.path,
            !self.options.lookup,
            &self.options.inputs,
        );

        self.try_keys(&providers, &checkout, &mut report);
        self.check_components(&mut report);
        team::check(&providers, &mut report);
        if !self.is_under_exec {
            team::check_versions(&providers, &mut report);
        }
        for advice in providers.selection_advice() {
            report.note("key", advice);
        }

        if let Some((module, inventory)) = self.module.zip(inventory) {
            self.decrypt_local_states(module, &checkout, &mut report);
            self.search(&checkout, inventory, &mut report);
        }
        self.try_plugins(&mut report);
        self.withdraw_repeated_refusals(&mut report);
        report.rows
    }

    /// New providers, which have no key yet, like those of another process.
    fn providers(&self) -> KeyProviders<'_> {
        self.options.key_providers(self.config)
    }

    /// Decrypts the local states in and below `module`.
    fn decrypt_local_states(&self, module: &Path, checkout: &Checkout, report: &mut Report) {
        let agent = match Agent::new(self.options.clone()) {
            Ok(agent) => agent,
            Err(error) => return report.fail(Kind::Configuration, "module", &error),
        };

        let start = Path::new(".").join(module);
        let mut states = Vec::new();
        // An excluded module may be left to Terraform, which cannot encrypt its state.
        if !agent.resolver.lookup.excludes(&canonical(module)) {
            states = diagnosis::examine(&agent, module);
        }
        for below in checkout.coverage().modules.keys() {
            if *below != start {
                states.extend(diagnosis::examine_states(&agent, below.trim_prefix(".")));
            }
        }
        for state in states {
            report.add(Finding::of_file(Kind::OutdatedState, state));
        }
    }

    fn search(&self, checkout: &Checkout, inventory: &mut Inventory<'_>, report: &mut Report) {
        // The trials have reported the faults of this configuration's own blocks.
        let own = findings::of_config(self.config);
        for finding in findings::search(checkout, inventory) {
            if finding.kind != Kind::Configuration || !own.contains(&finding) {
                report.add(finding);
            }
        }
    }
}

impl Report {
    fn works(&mut self, subject: &str, text: impl Into<String>) {
        self.rows.push(Row::Working {
            subject: subject.to_owned(),
            text: text.into(),
        });
    }

    fn note(&mut self, subject: &str, message: Message) {
        self.add(Finding::note(subject, message));
    }

    fn fail(&mut self, kind: Kind, subject: &str, error: &Error) {
        self.add(Finding::of_error(kind, subject, error));
    }

    /// Several checks may come across the same file.
    fn add(&mut self, finding: Finding) {
        let is_repeated = self
            .findings()
            .any(|earlier| earlier.subject == finding.subject && earlier.detail == finding.detail);
        if !is_repeated {
            self.rows.push(Row::Finding(finding));
        }
    }

    fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.rows.iter().filter_map(|row| match row {
            Row::Finding(finding) => Some(finding),
            Row::Working { .. } => None,
        })
    }

    fn has_problem(&self) -> bool {
        self.findings().any(|finding| finding.kind != Kind::Note)
    }

    /// Whether the message about another subject has this text.
    fn mentions(&self, text: &str, except: &str) -> bool {
        self.findings().any(|finding| {
            finding.subject != except
                && matches!(&finding.detail, Detail::Message(message) if message.to_string().contains(text))
        })
    }
}
