//! The build without the compiler, from `make without-compiler`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use keyhost_test_support::repository;

use crate::support::{component, guest, program, run};

const ENCRYPTION: &str = r#"encryption {
  key_provider "static" "s" {
    key = "00112233445566778899aabbccddeeff"
  }
}
"#;

fn lean_program() -> PathBuf {
    let path = repository().join("target/without-compiler/debug/keyhost");
    assert!(path.exists(), "run `make without-compiler` first");
    path
}

#[test]
fn runs_bundled_components() {
    let lean = lean_program();
    let directory = tempfile::tempdir().expect("directory");
    let config = directory.path().join("keyhost.hcl");
    fs::write(&config, ENCRYPTION).expect("write");
    let mut lean = Command::new(&lean);
    lean.args(["external", "key_provider.static.s", "--config"]);
    lean.env("KEYHOST_CACHE_DIR", directory.path().join("none"));
    let output = run(lean.arg(&config), b"null");
    assert_eq!((output.code, output.stderr.as_str()), (Some(0), ""));
    assert!(output.stdout.contains("encryption_key"));
}

#[test]
fn runs_other_components_only_if_the_full_build_precompiled_them() {
    let lean = lean_program();
    let directory = tempfile::tempdir().expect("directory");
    let config = directory.path().join("keyhost.hcl");
    let text = component("static", &guest("static"), "") + ENCRYPTION;
    fs::write(&config, text).expect("write");
    let arguments = |verb: &'static str, more: &'static [&str]| {
        let mut arguments = vec![verb];
        arguments.extend(more);
        arguments
    };
    let run = |program: &mut Command, arguments: &[&str]| {
        let cache = directory.path().join("cache");
        let program = program.arg("--config").arg(&config).args(arguments);
        run(program.arg("--cache-dir").arg(cache), b"null")
    };
    let external = arguments("external", &["key_provider.static.s"]);

    let refused = run(&mut Command::new(&lean), &external);
    assert_eq!(refused.code, Some(4), "{}", refused.stderr);
    assert!(
        refused.stderr.contains("keyhost precompile"),
        "{}",
        refused.stderr
    );

    let compiled = run(&mut program(), &arguments("precompile", &[]));
    assert_eq!(compiled.code, Some(0), "{}", compiled.stderr);
    let full_run = run(&mut program(), &external);
    let lean_run = run(&mut Command::new(&lean), &external);
    assert_eq!((lean_run.code, lean_run.stderr.as_str()), (Some(0), ""));
    assert_eq!(lean_run.stdout, full_run.stdout);

    let no_verb = run(&mut Command::new(&lean), &arguments("precompile", &[]));
    assert_eq!(no_verb.code, Some(2), "{}", no_verb.stderr);
}
