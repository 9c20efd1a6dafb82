//! Tests credentials helpers through the built program, as users and Terraform run them.

mod drain;
mod env;
mod helper_name;
mod kill;
mod limit;
mod objects;
mod openbao_kv;
mod protocol;
mod records;
mod redis;
mod storage;

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use keyhost_storage::EmbeddedStorage;
use tempfile::TempDir;

use crate::support::{Run, component, guest, program, run};

/// A token that cannot appear in any output by chance.
const TOKEN: &str = "hvs.Qm7-tR4y_unlikely.9ZkPw2";

/// The bucket in which the host stores the tokens of the `storage` component.
const RECORDS: &str = "credentials/storage";

/// The bucket and name of the store's encryption key.
const KEY: (&str, &str) = ("storage", "key");

/// A secret counts as leaked if this many of its consecutive bytes appear.
const LEAK_LENGTH: usize = 8;

/// A temporary working directory with a `keyhost.hcl` and a home directory.
struct Fixture {
    directory: TempDir,
}

impl Fixture {
    fn new(config: &str) -> Self {
        let fixture = Self {
            directory: tempfile::tempdir().expect("directory"),
        };
        fs::create_dir(fixture.path("home")).expect("home");
        fixture.configure(config);
        fixture
    }

    /// A fixture with the `storage` helper and a static key, which is the fastest kind.
    fn with_storage() -> Self {
        Self::new(&storage_config("s"))
    }

    fn configure(&self, config: &str) {
        fs::write(self.config(), config).expect("configuration");
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn config(&self) -> PathBuf {
        self.path("keyhost.hcl")
    }

    fn database(&self) -> PathBuf {
        self.path("tokens.redb")
    }

    /// Opens the program's store directly.
    fn storage(&self) -> EmbeddedStorage {
        EmbeddedStorage::new(self.database())
    }

    /// `keyhost credentials …` in the fixture's directory.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program();
        command
            .current_dir(self.directory.path())
            .env("HOME", self.path("home"))
            .arg("credentials")
            .args(arguments);
        command
    }

    fn run(&self, arguments: &[&str]) -> Run {
        run(&mut self.command(arguments), b"")
    }

    fn get(&self, host: &str) -> Run {
        self.run(&["get", host])
    }

    fn store(&self, host: &str, object: &str) -> Run {
        run(&mut self.command(&["store", host]), object.as_bytes())
    }

    fn forget(&self, host: &str) -> Run {
        self.run(&["forget", host])
    }

    /// Stores [`TOKEN`] for a host.
    fn store_token(&self, host: &str) {
        assert_success(&self.store(host, &object(TOKEN)), "");
    }
}

/// The JSON credentials object that clients pass to `store`.
fn object(token: &str) -> String {
    format!("{{\"token\":\"{token}\"}}")
}

/// The output of `get` after [`Fixture::store_token`].
fn token_output() -> String {
    object(TOKEN) + "\n"
}

/// The components and the `encryption` block: everything except the store and the helpers.
fn base_config() -> String {
    let components =
        ["static", "pbkdf2", "storage", "env"].map(|name| component(name, &guest(name), ""));
    components.concat() + &encryption()
}

/// The `encryption` block. Each method uses the key provider of the same name.
fn encryption() -> String {
    let derived = "  key_provider \"pbkdf2\" \"main\" {\n    passphrase = \"correct-horse-battery-staple\"\n    iterations = 200000\n    hash_function = \"sha256\"\n  }\n  method \"aes_gcm\" \"main\" {\n    keys = key_provider.pbkdf2.main\n  }\n";
    let fixed = |name: &str, key: String| {
        format!(
            "  key_provider \"static\" \"{name}\" {{\n    key = \"{key}\"\n  }}\n  method \"aes_gcm\" \"{name}\" {{\n    keys = key_provider.static.{name}\n  }}\n"
        )
    };
    let first = fixed("s", "0123456789abcdef".repeat(4));
    let other = fixed("other", "fedcba9876543210".repeat(4));
    format!("encryption {{\n{derived}{first}{other}}}\n")
}

/// A configuration with the `storage` helper, whose store is encrypted with `method`.
fn storage_config(method: &str) -> String {
    let storage = format!(
        "storage \"file\" {{\n  path = \"tokens.redb\"\n  method = method.aes_gcm.{method}\n}}\n"
    );
    base_config() + &storage + "credentials_helper \"storage\" {\n}\n"
}

/// Asserts success with exactly this standard output, and an empty standard error.
#[track_caller]
fn assert_success(run: &Run, stdout: &str) {
    assert_eq!(
        (run.code, run.stdout.as_str(), run.stderr.as_str()),
        (Some(0), stdout, "")
    );
}

/// Asserts a failure with `code`, no standard output, and an error that contains each of `words`.
#[track_caller]
fn assert_failure(run: &Run, code: i32, words: &[&str]) {
    assert_eq!(
        (run.code, run.stdout.as_str()),
        (Some(code), ""),
        "{}",
        run.stderr
    );
    assert!(!run.stderr.trim().is_empty());
    for word in words {
        assert!(run.stderr.contains(word), "{word}: {}", run.stderr);
    }
}

/// Whether `bytes` contain part of a secret, or all of it in base64 or hexadecimal.
fn leaks(bytes: &[u8], secret: &str) -> bool {
    let holds = |part: &[u8]| bytes.windows(part.len()).any(|window| window == part);
    secret.as_bytes().windows(LEAK_LENGTH).any(holds)
        || holds(hex::encode(secret).as_bytes())
        || holds(hex::encode_upper(secret).as_bytes())
        || (0..3).any(|offset| holds(base64_fragment(secret, offset).as_bytes()))
}

/// The part of a secret's base64 encoding that does not depend on the surrounding bytes, if the
/// secret starts at `offset` in a three-byte group.
fn base64_fragment(secret: &str, offset: usize) -> String {
    let encoded = STANDARD_NO_PAD.encode("-".repeat(offset) + secret);
    let end = if (offset + secret.len()).is_multiple_of(3) {
        encoded.len()
    } else {
        encoded.len() - 1
    };
    encoded[(offset * 8).div_ceil(6)..end].to_owned()
}

/// Runs the program, and asserts that it reads all of `input`, whether or not it succeeds.
#[track_caller]
fn run_and_expect_drained(command: &mut Command, input: &[u8]) -> Run {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let mut stdin = child.stdin.take().expect("stdin");
    let (output, written) = thread::scope(|scope| {
        let writer = scope.spawn(move || stdin.write_all(input));
        let output = child.wait_with_output().expect("the program ends");
        (output, writer.join().expect("writer"))
    });
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    let run = Run {
        code: output.status.code(),
        stdout: text(output.stdout),
        stderr: text(output.stderr),
    };
    if let Err(error) = written {
        panic!("the input was not read to its end: {error}; {}", run.stderr);
    }
    run
}

#[test]
fn leak_detection_finds_partial_and_encoded_secrets() {
    let halves = TOKEN.split_at(LEAK_LENGTH);
    for text in [
        TOKEN.to_owned(),
        format!("the token {}…", halves.0),
        hex::encode(format!("{{{TOKEN}}}")),
        STANDARD_NO_PAD.encode(format!("{TOKEN}}}")),
        STANDARD_NO_PAD.encode(format!("{{{TOKEN}}}")),
        STANDARD_NO_PAD.encode(format!("{{\"{TOKEN}\"}}")),
    ] {
        assert!(leaks(text.as_bytes(), TOKEN), "{text}");
    }
    assert!(!leaks(b"the token is empty", TOKEN));
}
