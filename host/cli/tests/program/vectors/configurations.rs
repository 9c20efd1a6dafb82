//! Complete `encryption` blocks, valid and invalid. Each is tested both in a file and in
//! `TF_ENCRYPTION`, which is how it was given to OpenTofu.

use std::sync::Mutex;

use keyhost::key_provider::metadata::Purpose;
use keyhost_config::Config;
use keyhost_config::decode::KeySource;
use keyhost_config::method::Method;
use keyhost_config::source::ConfigError;
use keyhost_config::target::{Target, TargetName};
use serde_json::Value;

use super::{Deviations, check_no_secret, each};
use crate::support::{config, config_in_environment, data, key_providers};

/// The targets that a configuration has.
fn targets(config: &Config) -> Result<Vec<Target>, ConfigError> {
    let mut targets = Vec::new();
    for name in [TargetName::State, TargetName::Plan] {
        match config.target(&name) {
            Ok(target) => targets.push(target),
            // A configuration need not have both targets.
            Err(error) if error.message().contains(&format!("no {name} block")) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(targets)
}

/// Performs OpenTofu's setup before encryption: obtains each target's key and checks its length.
fn set_up(config: &Config, targets: &[Target]) -> Result<(), String> {
    for target in targets {
        let Method::AesGcm { keys, .. } = &target.methods[0].method else {
            continue;
        };
        let key = match keys {
            KeySource::Literal(keys) => keys.encryption_key.clone(),
            KeySource::Provider(address) => {
                let output = key_providers(config).provide(address, &Purpose::Encrypt);
                output
                    .map_err(|error| error.to_string())?
                    .keys
                    .encryption_key
            }
        };
        if !matches!(key.len(), 16 | 24 | 32) {
            return Err(format!("invalid AES-GCM key length: {} bytes", key.len()));
        }
    }
    Ok(())
}

/// The line number of OpenTofu's first diagnostic, if it has one.
fn line(vector: &Value) -> Option<usize> {
    let subject = vector["diagnostics"][0]["subject"].as_str()?;
    let position = subject.strip_prefix("TF_ENCRYPTION:")?;
    let line = position.split_once(',')?.0.parse().ok()?;
    (line > 0).then_some(line)
}

fn check(vector: &Value, outcome: &str) -> Result<(), String> {
    let encryption = vector["config"].as_str().ok_or("no config")?;
    let in_environment = config_in_environment(encryption)
        .and_then(|config| targets(&config).map(|targets| (config, targets)));
    let in_file = config(encryption).and_then(|config| targets(&config));
    // A `terraform` block inside the `encryption` body is an error only in a file.
    if vector["name"] != "structure/wrapped-in-terraform-block"
        && in_environment.is_ok() != in_file.is_ok()
    {
        return Err(format!("the outcome differs in a file: {in_file:?}"));
    }
    let result = match &in_environment {
        Ok((config, targets)) => set_up(config, targets),
        Err(error) => {
            let text = error.to_string();
            if !text.starts_with("TF_ENCRYPTION:") || text.contains("\n ") {
                return Err(format!(
                    "expected one line that starts with the location: {text}"
                ));
            }
            if let (Some(theirs), Some(ours)) = (line(vector), error.line())
                && theirs != ours
            {
                return Err(format!("line {theirs} in OpenTofu: {text}"));
            }
            Err(text)
        }
    };
    match (result, outcome) {
        (Ok(()), "accepted") => Ok(()),
        (Err(message), "error") => check_no_secret(&message),
        (Ok(()), _) => Err("accepted".to_owned()),
        (Err(message), _) => Err(message),
    }
}

#[test]
#[ignore = "slow: `make test-all`"]
fn every_configuration_has_the_expected_outcome() {
    let deviations = Mutex::new(Deviations::of("negative_configs.json"));
    each(&data("vectors/negative_configs.json"), |vector: &Value| {
        let outcome = deviations.lock().expect("lock").outcome(vector);
        check(vector, &outcome)
    });
    deviations.into_inner().expect("lock").assert_all_seen();
}

/// Where OpenTofu 1.11 and its main branch disagree, keyhost follows 1.11 unless that panics.
#[test]
fn version_dependent_configurations_follow_opentofu_1_11() {
    let vectors = data("vectors/negative_configs_v1.11.14_differences.json");
    each(&vectors, |vector| {
        let outcomes = ["v1_11_14", "main"].map(|version| vector[version]["outcome"].as_str());
        let outcome = outcomes
            .into_iter()
            .flatten()
            .find(|outcome| *outcome != "panic");
        check(vector, outcome.ok_or("no outcome")?)
    });
}
