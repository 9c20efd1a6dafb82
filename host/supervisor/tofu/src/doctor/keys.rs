//! Tries the methods and the key providers.
//!
//! A method that encrypts and decrypts a sample has used every provider behind it, so those need no
//! trial of their own. The others, such as fallbacks and the members of a team key, each get a
//! [`Trial`].

use std::collections::{BTreeMap, BTreeSet};

use keyhost_config::reference::Address;
use keyhost_config::target::{Target, TargetName};
use keyhost_keys::error::{Error, Result};
use keyhost_keys::key_provider::KeyProviders;
use keyhost_keys::key_provider::trial::Trial;
use keyhost_keys::state::{Sealed, StateEncryption};
use keyhost_policy::kind::PluginKind;
use keyhost_providers::metadata::Purpose;
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_states::envelope::{self, Contents};
use keyhost_team::readers::Readers;

use super::{Doctor, Report};
use crate::checkout::Checkout;
use crate::findings::{Finding, Kind};
use crate::team_commands::TeamKey;

const SAMPLE: &str = r#"{"version":4}"#;

/// What is known about a key provider's block.
enum Outcome {
    /// It is valid, and derives its key as this text says.
    Untried(String),
    Works(String),
    /// A provider or method that uses it has failed, and has the row with the error.
    BehindFailure,
    Invalid(Error),
    Tried(Trial),
}

type Outcomes = BTreeMap<Address, Outcome>;

impl Doctor<'_> {
    pub(super) fn try_keys(
        &self,
        providers: &KeyProviders<'_>,
        checkout: &Checkout,
        report: &mut Report,
    ) {
        let mut outcomes = self.validate(providers);
        // Each secret that is used for encryption must match its variable's `command` or `file`.
        let confirmed = self.providers().confirm();

        // The rows about the providers come first, although they depend on the later trials.
        let mut later = Report::default();
        if let Err(error) = &confirmed {
            later.fail(Kind::Trial, "variables", error);
        }
        self.check_secret_files(checkout, &mut later);
        let is_valid = !outcomes
            .values()
            .any(|outcome| matches!(outcome, Outcome::Invalid(_)));
        if !self.is_under_exec
            && is_valid
            && !later.has_problem()
            && let Some(problem) = providers.tracked_passphrase()
        {
            later.add(Finding::new(Kind::Trial, "git", problem));
        }

        self.try_methods(confirmed.is_ok(), &mut outcomes, &mut later);
        if !self.is_under_exec && confirmed.is_ok() {
            self.try_others(providers, &mut outcomes);
        }

        for (address, outcome) in outcomes {
            add_provider(&address.to_string(), outcome, report);
        }
        report.rows.extend(later.rows);
    }

    /// Reads each block and its secrets, but contacts no service. A member's secrets may belong to
    /// someone else, so its trial decides whether to read them.
    fn validate(&self, providers: &KeyProviders<'_>) -> Outcomes {
        let mut outcomes = Outcomes::new();
        for address in self.config.addresses(PluginKind::KeyProvider) {
            let outcome = if self.is_under_exec {
                Outcome::Untried("provided by the running keyhost exec".to_owned())
            } else if providers.teams().is_only_member(address) {
                Outcome::Untried("used by a member of the team key".to_owned())
            } else {
                match providers.explain(address, &Purpose::Encrypt) {
                    Ok((derivation, _)) => Outcome::Untried(derivation),
                    Err(error) => Outcome::Invalid(error),
                }
            };
            outcomes.insert(address.clone(), outcome);
        }
        outcomes
    }

    /// Tries the primary method of the `state`, `plan` and `storage` targets. Targets that share a
    /// method share one trial and one row.
    fn try_methods(&self, has_secrets: bool, outcomes: &mut Outcomes, report: &mut Report) {
        for (method, (target, names)) in self.primary_methods(report) {
            let provider = target.methods[0].method.key_provider().cloned();
            let chain = provider.map_or_default(|address| self.config.providers_behind(&address));

            // The method would repeat the error of a key provider or a variable.
            let is_invalid = |block| matches!(outcomes.get(block), Some(Outcome::Invalid(_)));
            if !has_secrets || chain.iter().any(is_invalid) {
                let note =
                    message!("not checked, because a key provider or variable has a problem");
                report.note("methods", note);
                settle(outcomes, &chain, false);
                continue;
            }

            let names = names.join(" and ");
            let result = self.try_method(target);
            settle(outcomes, &chain, result.is_ok());
            match result {
                Ok(Some(readers)) => {
                    report.works(&method, format!("encrypts and decrypts {names}"));
                    if let Some(advice) = readers.post_quantum_advice() {
                        report.note(&method, advice);
                    }
                }
                Ok(None) => report.works(&method, format!("does not encrypt {names}")),
                Err(error) => report.fail(Kind::Trial, &method, &error),
            }
        }
    }

    /// Each primary method by its address, with one of its targets and the names of all.
    fn primary_methods(&self, report: &mut Report) -> BTreeMap<String, (Target, Vec<String>)> {
        let mut methods = BTreeMap::<_, (_, Vec<_>)>::new();
        for name in [TargetName::State, TargetName::Plan, TargetName::Storage] {
            // Plans use the methods of `state`, unless they have their own block.
            let block = match name {
                TargetName::Plan if !self.config.has_target(&name) => &TargetName::State,
                _ => &name,
            };
            if !self.config.has_target(block) {
                if name != TargetName::Storage && self.module.is_some() {
                    let note = message!("not encrypted: there is no {name} block");
                    report.note(&name.to_string(), note);
                }
                continue;
            }

            match self.config.target(block) {
                Ok(target) => {
                    let method = target.methods[0].address.clone();
                    let (_, names) = methods.entry(method).or_insert((target, Vec::new()));
                    names.push(name.to_string());
                }
                Err(error) => report.fail(Kind::Configuration, &block.to_string(), &error.into()),
            }
        }
        methods
    }

    /// Encrypts a sample state, and decrypts it with fresh key providers, as another process would.
    /// Returns its readers, or `None` if the method does not encrypt.
    fn try_method(&self, target: Target) -> Result<Option<Readers>> {
        // The sample is a state, whichever target the method belongs to.
        let target = Target {
            name: TargetName::State,
            ..target
        };
        let sample = Secret::from(SAMPLE.to_owned());
        let providers = self.providers();
        #[expect(clippy::disallowed_methods, reason = "the sample is never stored")]
        let sealed =
            StateEncryption::new(target.clone(), &providers).seal(sample, envelope::Kind::State)?;
        let Sealed::Envelope(sealed) = sealed else {
            return Ok(None);
        };
        let readers = Readers::of_envelope(&sealed);

        StateEncryption::new(target, &self.providers())
            .open(Contents::Encrypted(sealed), envelope::Kind::State)
            .map_err(|error| {
                error.reworded(|cause| {
                    message!(
                        "you can encrypt with this method, but not decrypt",
                        cause = cause
                    )
                })
            })?;
        Ok(Some(readers))
    }

    /// Tries each provider that no method has used. A chain is tried from its end.
    fn try_others(&self, providers: &KeyProviders<'_>, outcomes: &mut Outcomes) {
        // Another team's key only has to unlock. This user cannot write with it.
        for (address, result) in TeamKey::try_remote_keys(providers) {
            match result {
                Ok(()) => settle(outcomes, &BTreeSet::from([address]), true),
                // Validating the block has given better advice for a missing key file.
                Err(_) if matches!(outcomes[&address], Outcome::Invalid(_)) => {}
                Err(error) => drop(outcomes.insert(address, Outcome::Invalid(error))),
            }
        }

        let mut untried: Vec<_> = outcomes
            .keys()
            .map(|address| (address.clone(), self.config.providers_behind(address)))
            .collect();
        untried.sort_by_key(|(_, chain)| std::cmp::Reverse(chain.len()));

        for (address, chain) in untried {
            if !matches!(outcomes[&address], Outcome::Untried(_)) {
                continue;
            }

            let trial = if providers.teams().is_only_member(&address) {
                providers.try_member(&address)
            } else {
                providers.try_new_key(&address)
            };
            match trial {
                Trial::Works | Trial::Unlocks(_) => settle(outcomes, &chain, true),
                Trial::Failed(_) => settle(outcomes, &chain, false),
                Trial::Skipped(_) => {}
            }
            if !matches!(trial, Trial::Works) {
                outcomes.insert(address, Outcome::Tried(trial));
            }
        }
    }
}

fn add_provider(subject: &str, outcome: Outcome, report: &mut Report) {
    match outcome {
        Outcome::Works(text) => report.works(subject, text),
        Outcome::Tried(Trial::Unlocks(file)) => report.works(subject, format!("unlocks {file}")),
        Outcome::Tried(Trial::Skipped(reason)) => report.note(subject, reason),
        Outcome::Untried(text) => report.note(subject, message!("not tried; {text}")),
        Outcome::Invalid(error) | Outcome::Tried(Trial::Failed(error)) => {
            report.fail(Kind::Trial, subject, &error);
        }
        Outcome::BehindFailure | Outcome::Tried(Trial::Works) => {}
    }
}

/// Records the result of a trial for each provider of its chain that has none yet.
fn settle(outcomes: &mut Outcomes, chain: &BTreeSet<Address>, has_worked: bool) {
    for (_, outcome) in outcomes
        .iter_mut()
        .filter(|(address, _)| chain.contains(address))
    {
        if let Outcome::Untried(text) = outcome {
            *outcome = if has_worked {
                Outcome::Works(std::mem::take(text))
            } else {
                Outcome::BehindFailure
            };
        }
    }
}
