//! Commands fail if standard output is closed or full.

use std::fs;
use std::process::Command;

use crate::support::{built_guest, components, guest, program, run};

const CONFIGURATION: &str = r#"
credentials_helper "storage" {
}
storage "file" {
  path   = "tokens.redb"
  method = method.aes_gcm.s
}
encryption {
  key_provider "static" "s" {
    key = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
  }
  method "aes_gcm" "s" {
    keys = key_provider.static.s
  }
  state {
    method = method.aes_gcm.s
  }
}
"#;

/// A sample of the commands that write to standard output.
const COMMANDS: [&str; 16] = [
    "--help",
    "--version",
    "help provide",
    "man",
    "completions bash",
    "inspect static.wasm",
    "inspect static.wasm --format json",
    "pin",
    "provide key_provider.static.s",
    "external key_provider.static.s",
    "state inspect state",
    "state decrypt state",
    "state encrypt plain",
    "state verify state",
    "credentials get example.com",
    "compliance static.wasm",
];

#[test]
#[ignore = "needs guests: `make test`"]
fn commands_report_a_closed_or_full_standard_output() {
    let directory = tempfile::tempdir().expect("directory");
    let write = |name: &str, content: &[u8]| {
        fs::write(directory.path().join(name), content).expect("write");
    };
    let storage = crate::support::component("storage", &guest("storage"), "");
    let configuration = [&components(), &storage, CONFIGURATION].concat();
    write("keyhost.hcl", configuration.as_bytes());
    for file in ["static.wasm", "static.compliance.toml"] {
        let guest = built_guest("static").with_file_name(file);
        write(file, &fs::read(guest).expect("guest"));
    }
    write("plain", b"{\"version\":4}");
    let keyhost = program();
    let start = |command: &str, output: &str| {
        let mut shell = Command::new("/bin/sh");
        let script = format!("exec \"$0\" {command} {output}");
        shell.arg("-c").arg(script).arg(keyhost.get_program());
        shell.env_clear().envs(
            keyhost
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        run(shell.current_dir(directory.path()), b"null")
    };
    let encrypted = start("state encrypt plain", "> state");
    assert_eq!(encrypted.code, Some(0), "{}", encrypted.stderr);
    for command in COMMANDS {
        let written = start(command, "");
        assert_eq!(written.code, Some(0), "{command}: {}", written.stderr);
        assert!(!written.stdout.is_empty(), "{command}");
        for output in [">&-", "> /dev/full"] {
            let run = start(command, output);
            let expected = "error: standard output cannot be written\n  ";
            assert!(
                run.stderr.contains(expected),
                "{command} {output}: {}",
                run.stderr
            );
            assert_eq!(run.code, Some(1), "{command} {output}");
        }
    }
}
