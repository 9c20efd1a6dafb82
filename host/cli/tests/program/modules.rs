//! Tests `status` and `rekey` through the library API.

use std::fs;
use std::time::Duration;

use keyhost::agent::{Agent, Options, Server};
use keyhost::tofu::{Encryption, Migration, Module, OtherMethod, TofuError, find_modules};
use keyhost::unit::UnitError;
use keyhost::{Error, Inputs};

const CONFIG: &str = r#"encryption {
  key_provider "static" "main" { key = "00112233445566778899aabbccddeeff" }
  method "aes_gcm" "main" { keys = key_provider.static.main }
  state { method = method.aes_gcm.main }
}"#;

#[test]
#[ignore = "needs tofu: `make test`"]
fn the_library_rekeys_a_module_and_returns_typed_errors() {
    let directory = tempfile::tempdir().expect("directory");
    let path = |name: &str| directory.path().join(name);
    for (name, contents) in [
        ("keyhost.hcl", CONFIG),
        ("app/main.tf", ""),
        (
            "app/terraform.tfstate",
            r#"{"version":4,"terraform_version":"1.10.0","serial":1,"lineage":"a"}"#,
        ),
        ("child/main.tf", ""),
        ("partial/main.tf", "terraform {\nbackend \"s3\" {}\n}"),
    ] {
        fs::create_dir_all(path(name).parent().expect("parent")).expect("directory");
        fs::write(path(name), contents).expect("file");
    }
    let found = find_modules(directory.path()).expect("modules");
    assert_eq!(found, [path("app"), path("partial")]);

    let agent = Agent::new(Options::new(path("keyhost.hcl"), Inputs::default()));
    let server = Server::start(agent.expect("agent")).expect("server");
    let open = |name: &str, migration| {
        let encryption = Encryption::new(vec![env!("CARGO_BIN_EXE_keyhost").to_owned()]);
        Module::open(&server, encryption, migration, &path(name))
    };
    let rekey = |migration| open("app", migration)?.rekey("default", Duration::ZERO);
    assert!(matches!(
        open("partial", Migration::None),
        Err(Error::Unit(UnitError::UnknownLocation { .. }))
    ));
    assert!(matches!(
        rekey(Migration::None),
        Err(Error::Tofu(TofuError::Unencrypted(_)))
    ));

    let rekeyed = rekey(Migration::From(OtherMethod::Unencrypted));
    assert!(rekeyed.expect("rekeyed").is_some());
    let module = open("app", Migration::None).expect("module");
    assert_eq!(module.workspaces().expect("workspaces"), ["default"]);
    let status = module.status("default").expect("status");
    assert!(status.encrypted && status.problems.is_empty(), "{status:?}");
}
