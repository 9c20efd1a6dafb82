//! The libraries, called from a task of an embedder's runtime.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use keyhost::{Cache, Config, Inputs, KeyProviders, NoLog};
use keyhost_compliance::Harness;
use keyhost_test_support::{component, guest};
use tokio::runtime::Builder;

fn in_task<T>(work: impl FnOnce() -> T) -> T {
    let runtime = Builder::new_current_thread().build().expect("runtime");
    runtime.block_on(async { work() })
}

/// Generates a key and recovers it, with providers that are created and dropped inside the task.
pub(crate) fn round_trip(config: &Path, address: &str) {
    let config = Config::load(config, &Inputs::default()).expect("configuration");
    let address = address.parse().expect("address");
    let providers = || KeyProviders::new(&config, Cache::none(), Arc::new(NoLog));
    in_task(|| {
        let new = providers().new_key(&address).expect("new key");
        let stored = providers().decryption_key(&address, &new.metadata);
        assert_eq!(stored.expect("stored key").key, new.keys.encryption_key);
    });
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_component_can_wait_through_wasi() {
    let directory = tempfile::tempdir().expect("directory");
    let config = directory.path().join("keyhost.hcl");
    let block = r#"key_provider "sample" "main" { key = "correct horse battery staple" }"#;
    let component = component("sample", &guest("faulty/sleep"), "");
    fs::write(&config, format!("{component}encryption {{\n{block}\n}}\n")).expect("file");
    round_trip(&config, "key_provider.sample.main");
}

#[test]
#[ignore = "needs guests: `make test`"]
fn the_suite_tests_such_a_component() {
    let cases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/sample.compliance.toml");
    let harness = Harness::new().and_then(|it| it.with_cases(cases));
    in_task(|| harness.expect("harness").test(guest("faulty/sleep"))).assert_passed();
}
