//! What keyhost says about a variable that selects the key, for real configurations and command lines.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use keyhost_config::target::TargetName;
use tempfile::TempDir;

use super::{Action, Case, Command, DoubtKind, Doubts, Proof, Result, verdict};
use crate::keys::key_provider::selection::writer;
use crate::opentofu::agent::difference::{Comparison, Tofu};
use crate::opentofu::state_resolution::command_line::CommandLine;
use crate::opentofu::state_resolution::environment::Environment;
use crate::{Cache, Config, KeyProviders, NoLog};
use Verdict::{Allowed, AllowedUnlessStrict, Refused, RefusedIfStrict, Warned};

/// A state confirms this provider's key.
pub(crate) const PBKDF2: &str =
    r#""pbkdf2" "main" { passphrase = "the passphrase of ${var.env}" }"#;

/// No state confirms this provider's key.
pub(crate) const OPAQUE: &str = r#""external" "main" { command = ["false", var.env] }"#;

const CONSTANT: &str = r#""external" "main" { command = ["false"] }"#;

/// What happens to a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Allowed,
    Warned,
    RefusedIfStrict,
    AllowedUnlessStrict,
    Refused,
}

impl Verdict {
    /// `write` is told whether `strict` is on, and returns the number of warnings.
    pub(crate) fn of(write: impl Fn(bool) -> Result<usize>) -> Self {
        match (write(false), write(true)) {
            (Ok(0), Ok(0)) => Self::Allowed,
            (Ok(1), Ok(1)) => Self::Warned,
            (Ok(1), Err(_)) => Self::RefusedIfStrict,
            (Ok(0), Err(_)) => Self::AllowedUnlessStrict,
            (Err(_), Err(_)) => Self::Refused,
            results => panic!("missing or repeated warnings: {results:?}"),
        }
    }
}

/// A module and its configuration, which both declare `var.env` with the default "dev".
pub(crate) struct Setup {
    directory: TempDir,
    config: Config,
    pub(crate) environment: Environment,
}

impl Setup {
    /// `inputs` has environment variables. Among them, `tfvars=VALUE` writes `terraform.tfvars`.
    pub(crate) fn new(provider: &str, inputs: &str, is_strict: bool) -> Self {
        let environment: Environment = inputs
            .split_whitespace()
            .filter_map(|input| input.split_once('='))
            .map(|(name, value)| (name.into(), value.into()))
            .collect();

        let directory = tempfile::tempdir().expect("a directory");
        let write =
            |name, text: &str| fs::write(directory.path().join(name), text).expect("written");
        let variable = r#"variable "env" { default = "dev" }"#;
        write("main.tf", variable);
        if let Some(value) = environment.value("tfvars") {
            write("terraform.tfvars", &format!("env = {value:?}"));
        }

        let kind = provider.split('"').nth(1).expect("a type");
        let text = format!(
            r#"{variable}
            strict = {is_strict}
            encryption {{
              key_provider {provider}
              method "aes_gcm" "main" {{ keys = key_provider.{kind}.main }}
              state {{ method = method.aes_gcm.main }}
            }}"#
        );
        write("keyhost.hcl", &text);

        let config = Config::load(&directory.path().join("keyhost.hcl"), &environment.inputs());
        Self {
            directory,
            config: config.expect("a configuration"),
            environment,
        }
    }

    pub(crate) fn module(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn providers(&self) -> KeyProviders<'_> {
        KeyProviders::new(&self.config, Cache::none(), Arc::new(NoLog))
    }

    /// The case of a `tofu` command that writes.
    fn case(&self, line: &str) -> Case {
        let words = line.split(' ').map(String::from).collect();
        let line = CommandLine::new(words, &self.environment);
        let providers = self.providers();
        let comparison = Comparison::within(&providers, &self.environment);
        let address = writer(&providers, &TargetName::State);

        let mut doubts = Doubts::new(&providers, self.module());
        doubts.add_inputs(
            &comparison,
            Tofu::typed(self.module(), &line),
            address.as_slice(),
        );
        let command = Command {
            only_edits: line.ignores_module_variables(),
            ..Action::Writes.into()
        };
        Case::new(doubts, command)
    }
}

/// The provider, the inputs and the `tofu` command. Then the verdicts if the state has another key,
/// if the write would change its readers, and if the key decrypts it.
#[rustfmt::skip]
const TABLE: [(&str, &str, &str, [Verdict; 3]); 23] = [
    (PBKDF2, "", "apply", [Allowed; 3]),
    (PBKDF2, "TF_VAR_env=prod", "taint a.b", [Allowed; 3]),
    (PBKDF2, "", "apply -var env=prod", [Refused, Refused, Warned]),
    (PBKDF2, "tfvars=prod", "apply", [Refused, Refused, Warned]),
    (PBKDF2, "TF_VAR_env=prod", "apply -var-file=/dev/stdin", [Refused, Refused, Warned]),
    (PBKDF2, "KEYHOST_VAR_env=prod", "apply -var env=prod", [Allowed; 3]),
    (PBKDF2, "KEYHOST_VAR_env=prod", "apply", [RefusedIfStrict; 3]),
    (PBKDF2, "KEYHOST_VAR_env=prod", "taint a.b", [Allowed, AllowedUnlessStrict, Allowed]),
    (PBKDF2, "KEYHOST_VAR_env=prod tfvars=dev", "taint a.b", [RefusedIfStrict, RefusedIfStrict, Allowed]),
    (PBKDF2, "", "taint a.b", [RefusedIfStrict, Refused, Allowed]),
    (PBKDF2, "", "state rm a.b", [RefusedIfStrict, Refused, Allowed]),
    (PBKDF2, "", "apply saved.tfplan", [RefusedIfStrict, RefusedIfStrict, Allowed]),
    (PBKDF2, "", "output", [Allowed; 3]),
    (OPAQUE, "", "apply", [Allowed; 3]),
    (OPAQUE, "TF_VAR_env=prod", "taint a.b", [Allowed; 3]),
    (OPAQUE, "", "apply -var env=prod", [Refused, Refused, RefusedIfStrict]),
    (OPAQUE, "TF_VAR_env=dev tfvars=prod", "apply", [Refused, Refused, RefusedIfStrict]),
    (OPAQUE, "", "taint a.b", [RefusedIfStrict, Refused, RefusedIfStrict]),
    (OPAQUE, "", "apply saved.tfplan", [RefusedIfStrict; 3]),
    // In these three, tofu's value only may differ.
    (OPAQUE, "TF_VAR_env=prod", "apply -var-file=/dev/stdin", [Refused, Refused, Warned]),
    (OPAQUE, "TF_VAR_env=prod tfvars=dev", "taint a.b", [Refused, Refused, Warned]),
    (OPAQUE, "KEYHOST_VAR_env=prod tfvars=dev", "taint a.b", [RefusedIfStrict, RefusedIfStrict, Warned]),
    (CONSTANT, "", "apply -var env=prod", [Allowed; 3]),
];

#[test]
fn a_state_settles_only_the_doubts_that_it_can_answer() {
    for (provider, inputs, line, expected) in TABLE {
        let decrypts = Proof::for_read(&Setup::new(provider, inputs, false).providers());
        let verdicts = [Proof::Unreadable, Proof::OtherReaders, decrypts].map(|proof| {
            Verdict::of(|is_strict| {
                let case = Setup::new(provider, inputs, is_strict).case(line);
                Ok(case.decide(|| proof.into())?.len())
            })
        });
        assert_eq!(verdicts, expected, "{inputs} tofu {line}, with {provider}");
    }
}

#[test]
fn the_state_is_read_only_if_it_could_change_the_verdict() {
    for (inputs, line, plan, expected) in [
        ("", "plan", Proof::Absent, false),
        ("KEYHOST_VAR_env=prod", "apply", Proof::Absent, false),
        ("KEYHOST_VAR_env=prod", "taint a.b", Proof::Absent, false),
        ("", "apply saved.tfplan", Proof::Confirms, false),
        ("", "apply saved.tfplan", Proof::Recovered, true),
        ("", "apply -var env=prod", Proof::Absent, true),
    ] {
        let case = Setup::new(PBKDF2, inputs, false).case(line);
        let mut was_read = false;
        let prove = || {
            was_read = true;
            Proof::Confirms.into()
        };

        case.with_plan(|| plan.into())
            .decide(prove)
            .expect("allowed");
        assert_eq!(was_read, expected, "{inputs} tofu {line}, {plan:?}");
    }
}

#[test]
fn opening_a_state_counts_as_a_write_only_if_that_creates_it() {
    for kind in [DoubtKind::PassedOver, DoubtKind::ReplacedAttribute] {
        for (creates_missing_state, state, expected) in [
            (true, Proof::Absent, true),
            (true, Proof::Unreadable, false),
            (true, Proof::Confirms, false),
            (false, Proof::Absent, false),
        ] {
            let command = Command {
                creates_missing_state,
                ..Action::Opens.into()
            };
            let strict = verdict(kind, command, true, state, Proof::Absent);

            let is_refused = matches!(strict, super::Verdict::Refuse(_));
            assert_eq!(is_refused, expected, "{creates_missing_state}, {state:?}");
        }
    }
}

#[test]
fn a_variable_that_the_module_does_not_declare_causes_no_doubt() {
    for provider in [PBKDF2, OPAQUE] {
        let setup = Setup::new(provider, "", true);
        fs::write(setup.module().join("main.tf"), "").expect("written");

        assert!(setup.case("taint a.b").is_clear(), "{provider}");
    }
}
