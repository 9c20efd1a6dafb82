//! What keyhost says about a variable that selects the key, for real configurations and command lines.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use keyhost_config::target::TargetName;
use tempfile::TempDir;

use super::{CommandLine, Comparison, Doubts, Result, writer};
use crate::opentofu::unit::environment::Environment;
use crate::{Cache, Config, KeyProviders, NoLog};
use Verdict::{Allowed, RefusedIfStrict, Warned};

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
    Refused,
}

impl Verdict {
    /// `write` is told whether `strict` is on, and returns the number of warnings.
    pub(crate) fn of(write: impl Fn(bool) -> Result<usize>) -> Self {
        match (write(false), write(true)) {
            (Ok(0), Ok(0)) => Self::Allowed,
            (Ok(1), Ok(1)) => Self::Warned,
            (Ok(1), Err(_)) => Self::RefusedIfStrict,
            (Err(_), Err(_)) => Self::Refused,
            results => panic!("missing or repeated warnings: {results:?}"),
        }
    }
}

/// A module and its configuration, which both declare `var.env` with the default "dev".
pub(crate) struct Setup {
    directory: TempDir,
    config: Config,
    environment: Environment,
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

    pub(crate) fn command(&self, line: &str) -> CommandLine {
        CommandLine::new(
            line.split(' ').map(String::from).collect(),
            &self.environment,
        )
    }

    pub(in crate::opentofu::server) fn doubts(&self, typed: Option<&CommandLine>) -> Doubts {
        let providers = self.providers();
        let comparison = Comparison::within(&providers, &self.environment);
        let address = writer(&providers, &TargetName::State);
        Doubts::collect(&comparison, [self.module(); 2], typed, address.as_slice()).expect("doubts")
    }
}

/// The provider, the inputs, the `tofu` command, and the verdict before and after the state has
/// confirmed the key. `same_key` refuses some of these writes for another reason.
#[rustfmt::skip]
const TABLE: [(&str, &str, &str, Verdict, Verdict); 20] = [
    (PBKDF2, "", "apply", Allowed, Allowed),
    (PBKDF2, "TF_VAR_env=prod", "taint a.b", Allowed, Allowed),
    (PBKDF2, "", "apply -var env=prod", Warned, Warned),
    (PBKDF2, "KEYHOST_VAR_env=prod", "apply -var env=prod", Allowed, Allowed),
    (PBKDF2, "KEYHOST_VAR_env=prod", "apply", RefusedIfStrict, RefusedIfStrict),
    (PBKDF2, "KEYHOST_VAR_env=prod", "taint a.b", Allowed, Allowed),
    (PBKDF2, "KEYHOST_VAR_env=prod tfvars=dev", "taint a.b", RefusedIfStrict, Allowed),
    (PBKDF2, "", "taint a.b", RefusedIfStrict, Allowed),
    (PBKDF2, "", "apply saved.tfplan", RefusedIfStrict, Allowed),
    (PBKDF2, "", "output", Allowed, Allowed),
    (OPAQUE, "", "apply", Allowed, Allowed),
    (OPAQUE, "TF_VAR_env=prod", "taint a.b", Allowed, Allowed),
    (OPAQUE, "", "apply -var env=prod", RefusedIfStrict, RefusedIfStrict),
    (OPAQUE, "TF_VAR_env=dev tfvars=prod", "apply", RefusedIfStrict, RefusedIfStrict),
    (OPAQUE, "", "taint a.b", RefusedIfStrict, RefusedIfStrict),
    (OPAQUE, "", "apply saved.tfplan", RefusedIfStrict, RefusedIfStrict),
    // In these three, tofu's value only may differ.
    (OPAQUE, "TF_VAR_env=prod", "apply -var-file=/dev/stdin", Warned, Warned),
    (OPAQUE, "TF_VAR_env=prod tfvars=dev", "taint a.b", Warned, Warned),
    (OPAQUE, "KEYHOST_VAR_env=prod tfvars=dev", "taint a.b", RefusedIfStrict, Allowed),
    (CONSTANT, "", "apply -var env=prod", Allowed, Allowed),
];

#[test]
fn a_confirming_state_removes_only_the_doubts_that_it_can_answer() {
    for (provider, inputs, line, before, after) in TABLE {
        let verdicts = [false, true].map(|is_confirmed| {
            Verdict::of(|is_strict| {
                let setup = Setup::new(provider, inputs, is_strict);
                let mut doubts = setup.doubts(Some(&setup.command(line)));
                if is_confirmed && doubts.has_guesses() {
                    doubts.confirm();
                }

                doubts.check_strict(setup.module())?;
                Ok(doubts.warnings(setup.module()).len())
            })
        });
        assert_eq!(
            verdicts,
            [before, after],
            "{inputs} tofu {line}, with {provider}"
        );
    }
}

#[test]
fn a_variable_that_the_module_does_not_declare_causes_no_doubt() {
    for provider in [PBKDF2, OPAQUE] {
        let setup = Setup::new(provider, "", true);
        fs::write(setup.module().join("main.tf"), "").expect("written");

        let doubts = setup.doubts(Some(&setup.command("taint a.b")));
        assert_eq!(doubts.warnings(setup.module()), [], "{provider}");
    }
}
