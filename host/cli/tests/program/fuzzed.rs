//! Runs the targets of `make fuzz` on mutations of their seeds, briefly and without coverage
//! guidance.

use std::fs;
use std::path::Path;
use std::process::Command;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::fuzz;

type Target = fn(&[u8]);

const TARGETS: [(&str, Target); 32] = [
    ("age_keys", fuzz::age_keys),
    ("agent_message", fuzz::agent_message),
    ("authorization", fuzz::authorization),
    ("backend", fuzz::backend),
    ("cases", fuzz::cases),
    ("command_line", fuzz::command_line),
    ("component", fuzz::component),
    ("configuration", fuzz::configuration),
    ("credentials_object", fuzz::credentials_object),
    ("description", fuzz::description),
    ("duration", fuzz::duration),
    ("envelope", fuzz::envelope),
    ("external_answer", fuzz::external_answer),
    ("external_request", fuzz::external_request),
    ("git_remote", fuzz::git_remote),
    ("http", fuzz::http),
    ("kms_description", fuzz::kms_description),
    ("kms_login", fuzz::kms_login),
    ("kms_response", fuzz::kms_response),
    ("kms_urls", fuzz::kms_urls),
    ("metadata", fuzz::metadata),
    ("module_file", fuzz::module_file),
    ("oci", fuzz::oci),
    ("passphrase_check", fuzz::passphrase_check),
    ("process_arguments", fuzz::process_arguments),
    ("service_entry", fuzz::service_entry),
    ("sops_file", fuzz::sops_file),
    ("state_list", fuzz::state_list),
    ("storage_entry", fuzz::storage_entry),
    ("team_file", fuzz::team_file),
    ("terraform_message", fuzz::terraform_message),
    ("tf_encryption", fuzz::tf_encryption),
];

/// The maximum number of runs per target.
const MAX_RUNS: u64 = 5_000;

/// The input budget per target, in bytes.
const MAX_TOTAL_BYTES: usize = 8 << 20;

/// Applies a few mutations: deletes a range, splices in part of `other`, inserts a byte or flips a
/// bit.
fn mutate(bytes: &mut Vec<u8>, other: &[u8], random: &mut StdRng) {
    for _ in 0..random.random_range(1..5) {
        let start = random.random_range(0..=bytes.len());
        let end = random.random_range(start..=bytes.len().min(start + 64));
        let from = random.random_range(0..=other.len());
        let to = random.random_range(from..=other.len().min(from + 64));
        match random.random_range(0..4) {
            0 => drop(bytes.drain(start..end)),
            1 => drop(bytes.splice(start..end, other[from..to].iter().copied())),
            2 => bytes.insert(start, random.random()),
            _ => bytes[start..end]
                .iter_mut()
                .take(1)
                .for_each(|byte| *byte ^= 1 << random.random_range(0..8)),
        }
    }
}

#[test]
#[ignore = "slow: `make test-all`"]
fn no_mutated_seed_makes_a_target_panic() {
    let fuzz = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz");
    let seeds = tempfile::tempdir().expect("directory");
    let written = Command::new("python3")
        .arg(fuzz.join("seeds.py"))
        .arg(seeds.path())
        .status();
    assert!(written.expect("python3").success());
    for (name, target) in TARGETS {
        let files = fs::read_dir(seeds.path().join(name)).expect(name);
        let files = files.map(|file| fs::read(file.expect(name).path()).expect(name));
        let mut seeds: Vec<_> = files.collect();
        seeds.sort();
        assert!(!seeds.is_empty(), "{name}");
        let mut total_bytes = 0;
        for run in 0..MAX_RUNS {
            if total_bytes > MAX_TOTAL_BYTES {
                break;
            }
            let random = &mut StdRng::seed_from_u64(run);
            let [seed, other] = [0; 2].map(|_| &seeds[random.random_range(0..seeds.len())]);
            let mut bytes = seed.clone();
            mutate(&mut bytes, other, random);
            total_bytes += bytes.len();
            let result = std::panic::catch_unwind(|| target(&bytes));
            assert!(
                result.is_ok(),
                "{name}, run {run}: {}",
                String::from_utf8_lossy(&bytes)
            );
        }
    }
}
