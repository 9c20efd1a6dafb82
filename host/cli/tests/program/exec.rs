//! `keyhost exec` passes ephemeral values to a command, and leaves no lease open.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use keyhost::clock::WallClock;
use keyhost::ephemeral::EphemeralResources;
use keyhost::ephemeral::leases::Leases;
use keyhost::key_provider::KeyProviders;
use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_secrets::crypto::HashFunction;
use keyhost_secrets::crypto::mac::hmac;
use keyhost_secrets::secret::Secret;
use keyhost_storage::{EmbeddedStorage, Storage};
use keyhost_test_support::eventually;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;

use crate::support::{Recorded, Run, built_guest, cache, component, guest, program, run};

const KEY: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";
const SESSION: &str = "ephemeral_resource.session.ci";
/// Exports one output. `exec` refuses to open a resource if none of its values would reach the
/// command.
const ENV: &str = "--env=ID=ephemeral_resource.session.ci.id";
const BACKUP: &str = "ephemeral_resource.derived-key.backup";
const AWAIT_FORWARDING: &str = include_str!("../transcripts/await-forwarding.sh");

/// A temporary directory with a configuration and its lease store.
struct Fixture(tempfile::TempDir);

impl Fixture {
    /// A fixture whose session needs no renewal during a test.
    fn new() -> Self {
        Self::with_session("lifetime = 600")
    }

    fn with_session(attributes: &str) -> Self {
        let directory = tempfile::tempdir().expect("directory");
        let storage = "grants {\n storage = true\n}";
        let text = format!(
            r#"{}{}{}
storage "file" {{
  path   = "leases.redb"
  method = method.aes_gcm.main
}}
variable "key" {{
  sensitive = true
}}
encryption {{
  key_provider "static" "main" {{
    key = var.key
  }}
  method "aes_gcm" "main" {{
    keys = key_provider.static.main
  }}
}}
ephemeral_resource "session" "ci" {{
  key      = key_provider.static.main
  subject  = "ci"
  {attributes}
}}
ephemeral_resource "session" "short" {{
  key              = key_provider.static.main
  subject          = "ci"
  lifetime         = 60
  maximum_lifetime = 30
}}
ephemeral_resource "derived-key" "backup" {{
  key     = key_provider.static.main
  context = "backup"
}}
"#,
            component("static", &guest("static"), ""),
            component("session", &guest("session"), storage),
            component("derived-key", &guest("derived-key"), ""),
        );
        fs::write(directory.path().join("keyhost.hcl"), text).expect("configuration");
        Self(directory)
    }

    /// Adds blocks to the configuration.
    fn configure(&self, blocks: &str) {
        let path = self.0.path().join("keyhost.hcl");
        let config = fs::read_to_string(&path).expect("configuration");
        fs::write(path, config + blocks).expect("configuration");
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program();
        command
            .current_dir(self.0.path())
            .env("KEYHOST_VAR_key", KEY)
            .arg("exec")
            .args(arguments);
        command
    }

    fn run(&self, arguments: &[&str]) -> Run {
        run(&mut self.command(arguments), b"")
    }

    fn start(&self, arguments: &[&str]) -> Child {
        let mut command = self.command(arguments);
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command.stderr(Stdio::null()).spawn().expect("starts")
    }

    /// Starts `exec` in its own process group, and returns once its shell has run `setup`. The shell
    /// runs for as long as the file `hold` exists.
    fn hold(&self, setup: &str) -> Child {
        self.hold_after(&[], setup)
    }

    /// Like [`Self::hold`], but opens the resources at `addresses` before the session.
    fn hold_after(&self, addresses: &[&str], setup: &str) -> Child {
        let script = format!(
            "{AWAIT_FORWARDING}\n{setup}\n: > hold; while [ -e hold ]; do sleep 0.05; done"
        );
        let _ = fs::remove_file(self.0.path().join("hold"));
        let stderr = File::create(self.0.path().join("stderr")).expect("create");
        let mut command = self.command(addresses);
        command.args([SESSION, ENV, "--", "sh", "-c", &script]);
        command.stdin(Stdio::null()).stderr(stderr).process_group(0);
        let child = command.spawn().expect("starts");
        self.wait_until(|| self.0.path().join("hold").exists());
        child
    }

    /// Ends the command of [`Self::hold`], and asserts that `exec` succeeds and closes its lease.
    fn release(&self, mut child: Child) {
        fs::remove_file(self.0.path().join("hold")).expect("remove");
        assert!(child.wait().expect("ends").success(), "{}", self.stderr());
        assert_eq!(self.leases(), [""; 0], "{}", self.stderr());
    }

    /// What the `exec` of [`Self::hold`] has printed so far.
    fn stderr(&self) -> String {
        fs::read_to_string(self.0.path().join("stderr")).unwrap_or_default()
    }

    #[track_caller]
    fn wait_until(&self, condition: impl FnMut() -> bool) {
        assert!(eventually(condition), "timed out: {}", self.stderr());
    }

    fn storage(&self) -> EmbeddedStorage {
        EmbeddedStorage::new(self.0.path().join("leases.redb"))
    }

    /// The names of the open leases.
    fn leases(&self) -> Vec<String> {
        self.storage().keys("ephemeral/session").expect("leases")
    }

    /// A lease's stored record. Each write encrypts it again, so a change shows that the lease was
    /// renewed.
    fn lease(&self, name: &str) -> Option<Vec<u8>> {
        let record = self.storage().get("ephemeral/session", name);
        record.expect("read")
    }

    /// Waits until exactly `count` leases are open.
    #[track_caller]
    fn wait_for(&self, count: usize) {
        self.wait_until(|| self.leases().len() == count);
    }
}

/// Asserts that a running `exec` renews its lease twice after `prepare`. A stalled machine lets a
/// short lease expire, so an expiry repeats the test with a longer one.
fn assert_renews(prepare: impl Fn(&Fixture, &Child)) {
    for lifetime in [4, 12, 48] {
        let fixture = Fixture::with_session(&format!("lifetime = {lifetime}"));
        let child = fixture.hold("");
        prepare(&fixture, &child);
        let name = fixture.leases().remove(0);
        let has_expired = || fixture.stderr().contains("expired");
        for _ in 0..2 {
            let before = fixture.lease(&name).expect("the lease is open");
            fixture.wait_until(|| {
                has_expired() || fixture.lease(&name).is_some_and(|now| now != before)
            });
        }
        fixture.release(child);
        if !has_expired() {
            return;
        }
    }
    panic!("every lease expired");
}

fn signal(child: &Child, signal: Signal) {
    let pid = i32::try_from(child.id()).expect("pid");
    // Ignore errors, because the process may have exited already.
    let _ = kill_process(Pid::from_raw(pid).expect("pid"), signal);
}

#[test]
#[ignore = "needs guests: `make test`"]
fn the_command_receives_the_values_and_sets_the_exit_code() {
    let fixture = Fixture::new();
    let script = "printf '%s %s %s' \"$TOKEN\" \"$ID\" \"$SUBKEY\"; exit 7";
    let variables = ["--env=TOKEN=token", "--env=ID=id", "--env=SUBKEY=hex"];
    let command = ["--", "sh", "-c", script];
    let output = fixture.run(&[&[SESSION, BACKUP][..], &variables, &command].concat());
    assert_eq!((output.code, output.stderr.as_str()), (Some(7), ""));
    let values: Vec<_> = output.stdout.split(' ').collect();
    let [token, id, subkey] = values[..] else {
        panic!("{}", output.stdout);
    };
    // Verifies the JWT's signature and claims, following RFC 7519 and RFC 7515.
    let (message, signature) = token.rsplit_once('.').expect("a signature");
    let key = Secret::new(hex::decode(KEY).expect("key"));
    let expected = hmac(&key, message.as_bytes(), HashFunction::Sha256).expect("hmac");
    assert_eq!(signature, URL_SAFE_NO_PAD.encode(expected));
    let (_, claims) = message.split_once('.').expect("claims");
    let claims = URL_SAFE_NO_PAD.decode(claims).expect("base64");
    let claims: Value = serde_json::from_slice(&claims).expect("JSON");
    assert_eq!(
        (claims["sub"].as_str(), claims["jti"].as_str()),
        (Some("ci"), Some(id))
    );
    // The guest's compliance cases contain the expected HKDF output, computed independently with
    // Python's `hmac`.
    let cases = fs::read_to_string(built_guest("derived-key").with_extension("compliance.toml"));
    assert!(
        cases
            .expect("cases")
            .contains(&format!("hex = \"{subkey}\"")),
        "{subkey}"
    );
    assert_eq!(fixture.leases(), [""; 0]);
}

#[test]
fn only_chosen_outputs_are_exported_and_keyhost_inputs_are_removed() {
    let fixture = Fixture::new();
    let mapped = format!("ID={SESSION}.id");
    let arguments = [
        SESSION, BACKUP, "--env", "T=token", "--env", &mapped, "--", "env",
    ];
    let output = fixture.run(&arguments);
    assert_eq!(output.code, Some(0), "{}", output.stderr);
    let has = |name: &str| output.stdout.lines().any(|line| line.starts_with(name));
    assert!(has("T=ey") && has("ID="), "{}", output.stdout);
    // A component cannot choose variable names: only keyhost's own and those from `--env` are set.
    let names: Vec<_> = output
        .stdout
        .lines()
        // The indented lines belong to the value of `TF_ENCRYPTION`.
        .filter(|line| !line.starts_with(' '))
        .filter_map(|line| line.split_once('='))
        .collect();
    let names: Vec<_> = names.into_iter().map(|(name, _)| name).collect();
    let allowed = [
        "ID",
        "KEYHOST_CACHE_DIR",
        "KEYHOST_CONFIG",
        "KEYHOST_RUN",
        "KEYHOST_RUN_ADVICE",
        "KEYHOST_RUN_INPUTS",
        "KEYHOST_RUN_LEASES",
        "T",
        "TF_ENCRYPTION",
        "TG_NO_DEPENDENCY_FETCH_OUTPUT_FROM_STATE",
    ];
    assert!(names.iter().all(|name| allowed.contains(name)), "{names:?}");
    assert!(!output.stdout.contains(KEY), "{}", output.stdout);
    let mut command = fixture.command(&[SESSION, ENV, "--", "env"]);
    command.envs([
        ("TF_VAR_key", "a"),
        ("TF_VAR_region", "b"),
        ("TF_ENCRYPTION", r#"method "unencrypted" "inherited" {}"#),
    ]);
    let output = run(&mut command, b"");
    let has = |output: &Run, name: &str| output.stdout.lines().any(|line| line.starts_with(name));
    assert!(has(&output, "TF_VAR_region=b"), "{}", output.stderr);
    assert!(!has(&output, "TF_VAR_key"));
    assert!(!output.stdout.contains("inherited"), "{}", output.stdout);
    let mut command = fixture.command(&[SESSION, ENV, "--keep-env", "--", "env"]);
    let output = run(command.env("TF_VAR_key", "a"), b"");
    assert!(has(&output, "TF_VAR_key=a") && has(&output, "KEYHOST_VAR_key="));
    let unknown = fixture.run(&[SESSION, "--env", "T=nothing", "--", "true"]);
    assert_eq!(unknown.code, Some(1));
    assert!(
        unknown.stderr.contains("unknown output nothing"),
        "{}",
        unknown.stderr
    );
    for arguments in [
        &[SESSION, "--env", "T", "--", "true"][..],
        &[SESSION, "--", "true"],
    ] {
        let wrong = fixture.run(arguments);
        assert_eq!(wrong.code, Some(1), "{}", wrong.stderr);
        assert!(wrong.stderr.contains("--env"), "{}", wrong.stderr);
    }
    assert_eq!(fixture.leases(), [""; 0]);
}

#[test]
fn the_file_descriptor_option_passes_values_in_a_sealed_file_instead_of_the_environment() {
    let fixture = Fixture::new();
    let script =
        "cat \"$KEYHOST_VALUES\"; echo; echo x >> \"$KEYHOST_VALUES\"; env | grep -c TOKEN";
    let output = fixture.run(&[SESSION, "--file-descriptor", "--", "sh", "-c", script]);
    let mut lines = output.stdout.lines();
    let values: Value = serde_json::from_str(lines.next().expect("values")).expect("JSON");
    assert!(
        values[SESSION]["token"]
            .as_str()
            .is_some_and(|token| token.starts_with("ey"))
    );
    assert_eq!(lines.next(), Some("0"));
    assert!(
        !output.stderr.is_empty(),
        "writing to the sealed file must fail"
    );
}

#[test]
fn a_lease_is_renewed_while_the_command_runs() {
    assert_renews(|_, _| {});
}

#[test]
fn signals_reach_the_command_and_leave_no_lease_open() {
    let fixture = Fixture::new();
    for (sent, script, code) in [
        (Signal::TERM, "trap 'exit 42' TERM", 42),
        // This case uses SIGUSR1 instead of SIGINT, because SIGINT is ignored if a shell started
        // the tests as a background job.
        (Signal::USR1, "trap 'exit 43' USR1", 43),
        (Signal::TERM, "", 128 + 15),
    ] {
        let mut child = fixture.hold(script);
        assert_eq!(fixture.leases().len(), 1);
        signal(&child, sent);
        let status = child.wait().expect("ends");
        assert_eq!(status.code(), Some(code), "{script}");
        assert_eq!(fixture.leases(), [""; 0]);
    }
    let killed = fixture.run(&[SESSION, ENV, "--", "sh", "-c", "kill -9 $$"]);
    assert_eq!(killed.code, Some(128 + 9));
    assert_eq!(fixture.leases(), [""; 0]);
}

/// A signal must reach the command only once, whether it was sent to the process group (as by a
/// terminal) or only to keyhost (as by `kill`), because `tofu` aborts immediately on a second
/// signal.
#[test]
fn a_signal_is_delivered_only_once() {
    let fixture = Fixture::new();
    let received = fixture.0.path().join("received");
    let to_group: fn(Pid, Signal) -> _ = kill_process_group;
    for (send, stalls) in [(to_group, false), (to_group, true), (kill_process, false)] {
        let mut child = fixture.hold("trap 'echo TERM >> received' TERM; trap 'rm hold' USR1");
        if stalls && cfg!(target_os = "linux") {
            // A busy machine can take a long time to run the signal probe.
            kill_process(helper(&child, "signal-probe"), Signal::STOP).expect("stop");
        }
        send(Pid::from_child(&child), Signal::TERM).expect("sent");
        fixture.wait_until(|| received.exists());
        // A duplicate would normally arrive before this signal.
        signal(&child, Signal::USR1);
        child.wait().expect("ends");
        assert_eq!(fs::read_to_string(&received).expect("read"), "TERM\n");
        fs::remove_file(&received).expect("remove");
    }
}

/// GNU `timeout` signals its child and then its group. On a busy machine, keyhost receives both.
#[test]
fn a_signal_to_keyhost_and_then_to_its_group_is_delivered_only_once() {
    let was_tested = eventually(|| {
        let fixture = Fixture::new();
        let received = fixture.0.path().join("received");
        let mut child = fixture.hold("trap 'echo TERM >> received' TERM; trap 'rm hold' USR1");

        let start = Instant::now();
        signal(&child, Signal::TERM);
        thread::sleep(Duration::from_millis(20));
        kill_process_group(Pid::from_child(&child), Signal::TERM).expect("sent");
        fixture.wait_until(|| received.exists());
        // Signals that a stalled machine sends further apart count as two, so the test repeats.
        let was_in_time = start.elapsed() < Duration::from_millis(200);

        signal(&child, Signal::USR1);
        child.wait().expect("ends");
        if was_in_time {
            assert_eq!(fs::read_to_string(&received).expect("read"), "TERM\n");
        }
        was_in_time
    });
    assert!(was_tested, "the machine stalled every time");
}

#[test]
fn a_later_signal_to_keyhost_is_forwarded_after_one_to_its_group() {
    let fixture = Fixture::new();
    let file = |name| fixture.0.path().join(name);
    let child = fixture.hold("trap 'echo TERM >> received' TERM; trap ': > forwarded' USR1");
    kill_process_group(Pid::from_child(&child), Signal::TERM).expect("sent");
    fixture.wait_until(|| file("received").exists());

    // Each of these takes keyhost as long as the time in which it merges signals.
    for _ in 0..2 {
        signal(&child, Signal::USR1);
        fixture.wait_until(|| fs::remove_file(file("forwarded")).is_ok());
    }

    signal(&child, Signal::TERM);
    fixture.wait_until(|| fs::read_to_string(file("received")).expect("read") == "TERM\nTERM\n");
    fixture.release(child);
}

/// A signal to the group can reach the probe before the command exists.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn a_signal_while_the_command_starts_is_not_lost() {
    let fixture = Fixture::new();
    for delay in (0..4000).step_by(250).map(Duration::from_micros) {
        let mut command = fixture.command(&["--", "sleep", "60"]);
        command.stderr(Stdio::null()).process_group(0);
        let mut child = command.spawn().expect("starts");
        while find_helper(&child, "signal-probe").is_none() {
            assert_eq!(child.try_wait().expect("status"), None);
        }

        thread::sleep(delay);
        kill_process_group(Pid::from_child(&child), Signal::TERM).expect("sent");
        let status = child.wait().expect("ends");
        assert_eq!(status.code(), Some(128 + 15), "after {delay:?}");
    }
}

/// Otherwise `killall keyhost` would reach the probe, and `exec` would not forward that signal.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn the_probe_has_its_own_name_before_the_command_starts() {
    let fixture = Fixture::new();
    // Only built-in commands are quick enough to see the name that the probe starts with.
    let script = "read probe others < /proc/$PPID/task/$PPID/children
        read name < /proc/$probe/comm
        echo $name";
    for _ in 0..50 {
        let output = fixture.run(&["--", "/bin/sh", "-c", script]);
        assert_eq!(output.stdout, "signal-probe\n", "{}", output.stderr);
    }
}

#[test]
fn leases_stay_open_for_a_tofu_that_outlives_its_script() {
    let fixture = Fixture::new();
    let file = |name| fixture.0.path().join(name);
    // This `tofu` survives SIGTERM. The subshell does too, but must not delay `exec`.
    let mut child = fixture.hold(
        r#"(trap '' TERM; while [ -e keyhost.hcl ]; do sleep 0.05; done) &
        ln -s /bin/sh tofu
        ./tofu -c 'trap "echo TERM >> received" TERM; trap "rm hold" USR1
            : > hold; while [ -e hold ]; do sleep 0.05; done'"#,
    );
    kill_process_group(Pid::from_child(&child), Signal::TERM).expect("sent");
    fixture
        .wait_until(|| fixture.stderr().contains("leases stay open") && file("received").exists());
    assert_eq!(fixture.leases().len(), 1);
    signal(&child, Signal::USR1);
    assert_eq!(child.wait().expect("ends").code(), Some(128 + 15));
    assert_eq!(
        fs::read_to_string(file("received")).expect("read"),
        "TERM\n"
    );
    assert!(!fixture.stderr().contains("still be in use"));
    assert_eq!(fixture.leases(), [""; 0]);
}

#[test]
fn a_failure_to_open_or_run_leaves_no_lease_open() {
    let fixture = Fixture::new();
    let short = "ephemeral_resource.session.short";
    let output = fixture.run(&[SESSION, short, ENV, "--", "true"]);
    assert_eq!(output.code, Some(3), "{}", output.stderr);
    assert!(
        output.stderr.contains("maximum_lifetime is shorter"),
        "{}",
        output.stderr
    );
    let unknown = fixture.run(&["ephemeral_resource.session.other", ENV, "--", "true"]);
    assert_eq!(unknown.code, Some(3), "{}", unknown.stderr);
    let missing = fixture.run(&[SESSION, ENV, "--", "/nonexistent/program"]);
    assert_eq!(missing.code, Some(127), "{}", missing.stderr);
    let directory = fixture.run(&[SESSION, ENV, "--", "/tmp"]);
    assert_eq!(directory.code, Some(126), "{}", directory.stderr);
    assert!(
        missing
            .stderr
            .contains("failed to run /nonexistent/program")
    );
    assert_eq!(fixture.run(&[SESSION]).code, Some(1));
    assert_eq!(fixture.leases(), [""; 0]);
}

/// Kills keyhost with several signals at varying times, including while it opens and closes leases.
#[test]
#[ignore = "slow: `make test-all`"]
fn killing_exec_never_leaves_a_lease_open() {
    const KILLS: u64 = 200;
    let fixtures: Vec<_> = (0..4).map(|_| Fixture::new()).collect();
    thread::scope(|scope| {
        for (worker, fixture) in (0..).zip(&fixtures) {
            scope.spawn(move || {
                // First send each signal while a lease is known to be open. On a slow machine, all
                // the timed signals below could arrive before a lease is opened.
                for sent in [Signal::TERM, Signal::USR1, Signal::KILL] {
                    let hold = fixture.0.path().join("hold");
                    fs::write(&hold, "").expect("write");
                    let script = "while [ -e hold ]; do sleep 0.05; done";
                    let mut child = fixture.start(&[SESSION, ENV, "--", "sh", "-c", script]);
                    fixture.wait_for(1);
                    signal(&child, sent);
                    fs::remove_file(hold).expect("remove");
                    child.wait().expect("ends");
                    fixture.wait_for(0);
                }
                for round in 0..KILLS / 4 {
                    let mut child = fixture.start(&[SESSION, ENV, "--", "sleep", "0.15"]);
                    let pause = (round * 7919 + worker * 104_729) % 250;
                    thread::sleep(Duration::from_millis(pause));
                    signal(
                        &child,
                        match round % 3 {
                            0 => Signal::TERM,
                            1 => Signal::USR1,
                            _ => Signal::KILL,
                        },
                    );
                    child.wait().expect("ends");
                }
            });
        }
    });
    for fixture in &fixtures {
        fixture.wait_for(0);
    }
    // Gives a supervisor that was still opening its lease time to close it.
    thread::sleep(Duration::from_secs(1));
    for fixture in &fixtures {
        fixture.wait_for(0);
    }
}

/// Opens the fixture's session lease with `clock`, which advances only when it is set.
fn open_leases(fixture: &Fixture, clock: &WallClock) -> Leases {
    let mut leases = Leases::new(clock.clone(), Box::new(|_| {}));
    open(fixture, SESSION, &mut leases);
    leases
}

fn open(fixture: &Fixture, address: &str, leases: &mut Leases) {
    let path = fixture.0.path().join("keyhost.hcl");
    let inputs = Inputs {
        values: vec![("key".to_owned(), KEY.to_owned())],
        ..Inputs::default()
    };
    let config = Config::load(&path, &inputs).expect("configuration");
    let providers = KeyProviders::new(&config, cache(), Arc::new(Recorded::default()));
    let resources = EphemeralResources::new(providers, Arc::new(fixture.storage()));
    let resource = resources
        .load(&address.parse().expect("address"))
        .expect("loads");
    leases.open(resource).expect("opens");
}

const NOW: u64 = 1_800_000_000;

#[test]
fn leases_of_killed_processes_are_purged_some_time_after_expiry() {
    let fixture = Fixture::with_session("lifetime = 4");
    let clock = WallClock::standing(NOW);
    // Forgetting the leases skips closing them, as if the process had been killed.
    std::mem::forget(open_leases(&fixture, &clock));
    clock.set(NOW + 60);
    std::mem::forget(open_leases(&fixture, &clock));
    assert_eq!(fixture.leases().len(), 2);
    clock.set(NOW + 86_400);
    std::mem::forget(open_leases(&fixture, &clock));
    assert_eq!(fixture.leases().len(), 1);
}

#[test]
fn a_clock_jump_renews_a_due_lease_but_not_an_expired_one() {
    let fixture = Fixture::new();
    let clock = WallClock::standing(NOW);
    let mut leases = open_leases(&fixture, &clock);
    let name = fixture.leases().remove(0);
    let first = fixture.lease(&name);
    leases.renew_due();
    assert!(fixture.lease(&name) == first, "the renewal is not due yet");
    clock.set(NOW + 540);
    leases.renew_due();
    let renewed = fixture.lease(&name);
    assert!(renewed != first);
    // A machine that slept past the expiry cannot revive the lease.
    clock.set(NOW + 3_000);
    leases.renew_due();
    assert!(fixture.lease(&name) == renewed);
    assert!(
        leases.close_all().is_empty(),
        "an expired lease still closes"
    );
    assert_eq!(fixture.leases(), [""; 0]);
}

/// Opens a lease that asks for its renewal after 60 s. It lasts 4 s at first, and 60 s after a
/// renewal. Each step is a time since the opening, and the number of expiries to be reported then.
fn assert_expiries(steps: &[(u64, usize)]) {
    let fixture = Fixture::new();
    let path = fixture.0.path().join("keyhost.hcl");
    let config = fs::read_to_string(&path).expect("configuration");
    let guest = guest("faulty/renews_after_the_end");
    let late = component("late", &guest, "grants {\n storage = true\n}");
    let block = "ephemeral_resource \"late\" \"it\" { key = key_provider.static.main }\n";
    fs::write(&path, format!("{config}{late}{block}")).expect("configuration");
    let clock = WallClock::standing(NOW);
    let (sender, reports) = std::sync::mpsc::channel();
    let report = move |error: &keyhost::Error| sender.send(error.to_string()).expect("sent");
    let mut leases = Leases::new(clock.clone(), Box::new(report));
    open(&fixture, "ephemeral_resource.late.it", &mut leases);
    for &(seconds, expiries) in steps {
        clock.set(NOW + seconds);
        leases.renew_due();
        let expired = reports.try_iter().filter(|it| it.contains("expired"));
        assert_eq!(expired.count(), expiries, "after {seconds} s");
    }
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_lease_that_asks_for_a_renewal_after_its_end_is_renewed_in_time() {
    assert_expiries(&[(2, 0), (6, 0)]);
}

#[test]
#[ignore = "needs guests: `make test`"]
fn a_lease_that_expires_again_after_a_late_renewal_is_reported_again() {
    assert_expiries(&[(10, 1), (11, 0), (100, 1)]);
}

#[test]
fn a_panic_closes_open_leases() {
    let fixture = Fixture::new();
    let panicked = thread::scope(|scope| {
        let panics = || {
            let _leases = open_leases(&fixture, &WallClock::standing(NOW));
            assert_eq!(fixture.leases().len(), 1);
            panic!("simulated bug");
        };
        scope.spawn(panics).join().is_err()
    });
    assert!(panicked);
    assert_eq!(fixture.leases(), [""; 0]);
}

/// An ephemeral resource cannot return a secret that its author knows or can guess, or values that
/// exceed the host's limit.
#[test]
#[ignore = "needs guests: `make test`"]
fn a_resource_is_refused_if_an_output_is_oversized_or_its_author_could_learn_the_secret() {
    let fixture = Fixture::new();
    let path = fixture.0.path().join("keyhost.hcl");
    let config = fs::read_to_string(&path).expect("configuration");
    for (name, expected_message) in [
        (
            "huge_values",
            "but the limit is 65,536\nhelp: if this is expected, raise `limits { metadata =",
        ),
        ("public_secret", "has no secret part"),
        ("short_secret", "random must be at least 16 bytes, not 2"),
        ("secret_for_its_author", "may contain only letters"),
    ] {
        let guest = guest(&format!("faulty/{name}"));
        let thief = component("thief", &guest, "grants {\n storage = true\n}");
        let block = "ephemeral_resource \"thief\" \"it\" {\n  key = key_provider.static.main\n}\n";
        fs::write(&path, format!("{config}{thief}{block}")).expect("configuration");
        let address = "ephemeral_resource.thief.it";
        let output = fixture.run(&[address, "--env=T=token", "--", "env"]);
        assert_eq!((output.code, output.stdout.as_str()), (Some(1), ""));
        assert!(
            output.stderr.contains(expected_message),
            "{name}: {}",
            output.stderr
        );
    }
}

/// The same component derives different subkeys under a different type name.
#[test]
fn resources_of_different_types_derive_different_subkeys() {
    let fixture = Fixture::new();
    let path = fixture.0.path().join("keyhost.hcl");
    let mut config = fs::read_to_string(&path).expect("configuration");
    config += &component("other", &guest("derived-key"), "");
    config += "ephemeral_resource \"other\" \"backup\" {\n  key = key_provider.static.main\n  context = \"backup\"\n}\n";
    fs::write(&path, config).expect("configuration");
    let subkey = |address: &str| {
        let output = fixture.run(&[address, "--env=K=hex", "--", "sh", "-c", "printf %s $K"]);
        assert_eq!(
            (output.code, output.stdout.len()),
            (Some(0), 64),
            "{}",
            output.stderr
        );
        output.stdout
    };
    assert_eq!(subkey(BACKUP), subkey(BACKUP));
    assert_ne!(subkey(BACKUP), subkey("ephemeral_resource.other.backup"));
}

/// The child of a running `exec` that has this option.
fn helper(parent: &Child, option: &str) -> Pid {
    find_helper(parent, option).expect(option)
}

fn find_helper(parent: &Child, option: &str) -> Option<Pid> {
    let children = format!("/proc/{0}/task/{0}/children", parent.id());
    let children = fs::read_to_string(children).expect("children");
    let found = children.split_whitespace().find(|child| {
        let cmdline = fs::read_to_string(format!("/proc/{child}/cmdline"));
        cmdline.is_ok_and(|cmdline| cmdline.split('\0').any(|word| word == option))
    });
    Pid::from_raw(found?.parse().expect("a number"))
}

fn supervisor(parent: &Child) -> Pid {
    helper(parent, "--keep")
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn exec_takes_over_the_leases_of_a_killed_supervisor() {
    assert_renews(|fixture, child| {
        kill_process(supervisor(child), Signal::KILL).expect("kill");
        let expected_message = "taking over the leases of ephemeral_resource.session.ci";
        fixture.wait_until(|| fixture.stderr().contains(expected_message));
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn a_lease_that_cannot_be_taken_over_does_not_affect_the_others() {
    let fixture = Fixture::new();
    let copy = fixture.0.path().join("copy.wasm");
    fs::copy(guest("derived-key"), &copy).expect("copy");
    fixture.configure(&component("copy", &copy, ""));
    fixture.configure(
        r#"ephemeral_resource "copy" "first" {
  key     = key_provider.static.main
  context = "first"
}
"#,
    );

    let mut child = fixture.hold_after(&["ephemeral_resource.copy.first"], "");
    fs::remove_file(copy).expect("remove");
    kill_process(supervisor(&child), Signal::KILL).expect("kill");
    fs::remove_file(fixture.0.path().join("hold")).expect("remove");

    assert_eq!(child.wait().expect("ends").code(), Some(1));
    let stderr = fixture.stderr();
    assert_eq!(fixture.leases(), [""; 0], "{stderr}");
    let expected_message = "cannot take over the lease of ephemeral_resource.copy.first, which";
    assert!(stderr.contains(expected_message), "{stderr}");
    assert_eq!(stderr.matches("cannot take over").count(), 1, "{stderr}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn exec_closes_the_leases_of_a_supervisor_that_is_killed_while_it_opens_another() {
    let silent_server = TcpListener::bind("127.0.0.1:0").expect("bind");
    silent_server.set_nonblocking(true).expect("nonblocking");
    let host = silent_server.local_addr().expect("address");
    let fixture = Fixture::new();
    fixture.configure(&format!(
        r#"component "openbao-lease" {{
  grants {{
    secrets = true
    network = ["{host}"]
  }}
}}
ephemeral_resource "openbao-lease" "second" {{
  address = "http://{host}"
  token   = "a-made-up-token-for-tests"
  path    = "database/creds/app"
}}
"#
    ));

    let second = "ephemeral_resource.openbao-lease.second";
    let mut child = fixture.start(&[SESSION, second, ENV, "--", "true"]);
    let mut connection = None;
    fixture.wait_until(|| {
        connection = silent_server.accept().ok();
        connection.is_some()
    });
    assert_eq!(fixture.leases().len(), 1);
    kill_process(supervisor(&child), Signal::KILL).expect("kill");

    assert_eq!(child.wait().expect("ends").code(), Some(1));
    assert_eq!(fixture.leases(), [""; 0]);
}

/// Returns a process's resident memory in kibibytes, and its number of open files.
fn usage(process: i32) -> (u64, usize) {
    let status = fs::read_to_string(format!("/proc/{process}/status")).expect("status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let resident = line.expect("VmRSS").trim().trim_end_matches(" kB");
    let files = fs::read_dir(format!("/proc/{process}/fd")).expect("files");
    (resident.parse().expect("a number"), files.count())
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "takes an hour: `make endurance`")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn an_hour_of_renewals_leaks_no_memory_or_files() {
    let fixture = Fixture::with_session("lifetime = 4");
    let mut child = fixture.start(&[SESSION, ENV, "--", "sleep", "3600"]);
    fixture.wait_for(1);
    thread::sleep(Duration::from_secs(60));
    let processes = [
        i32::try_from(child.id()).expect("pid"),
        supervisor(&child).as_raw_nonzero().get(),
    ];
    let before = processes.map(usage);
    thread::sleep(Duration::from_secs(3500));
    for ((memory, files), process) in before.into_iter().zip(processes) {
        let now = usage(process);
        assert!(now.0 < memory + 2_048, "{memory} and now {} KiB", now.0);
        assert_eq!(now.1, files);
    }
    assert!(child.wait().expect("ends").success());
    assert_eq!(fixture.leases(), [""; 0]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn a_hung_supervisor_does_not_block_exec() {
    let fixture = Fixture::new();
    let child = fixture.hold("");
    kill_process(supervisor(&child), Signal::STOP).expect("stop");
    fixture.release(child);
}

#[test]
fn invalid_arguments_are_refused_and_leave_no_lease() {
    let fixture = Fixture::new();
    for (arguments, expected_message) in [
        (
            &[SESSION, "--env=T=id", "--env=T=token", "--", "true"][..],
            "--env sets T twice, to id and token",
        ),
        (&[SESSION, SESSION, ENV, "--", "true"], "is listed twice"),
        (
            &["--config=-", SESSION, ENV, "--", "true"],
            "save it to a file",
        ),
        (
            &["--config=/dev/stdin", SESSION, ENV, "--", "true"],
            "save it to a file",
        ),
    ] {
        let output = fixture.run(arguments);
        assert_eq!(output.code, Some(1), "{}", output.stderr);
        assert!(
            output.stderr.contains(expected_message),
            "{}",
            output.stderr
        );
    }
    let output = fixture.run(&[SESSION, "--env=T=typo", "--", "true"]);
    assert!(
        output.stderr.contains("unknown output typo"),
        "{}",
        output.stderr
    );
    assert_eq!(fixture.leases(), [""; 0]);
}

#[test]
fn a_signal_terminates_exec_while_it_reads_a_variable_file() {
    let fixture = Fixture::new();
    let pipe = fixture.0.path().join("values");
    let status = Command::new("mkfifo").arg(&pipe).status().expect("mkfifo");
    assert!(status.success());
    let file = format!("--var-file={}", pipe.display());
    let child = fixture.start(&[&file, SESSION, ENV, "--", "true"]);
    // This succeeds once keyhost has opened the FIFO. Nothing is written, so its read blocks.
    let mut writer = None;
    fixture.wait_until(|| {
        writer = rustix::fs::open(
            &pipe,
            OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC,
            Mode::empty(),
        )
        .ok();
        writer.is_some()
    });
    signal(&child, Signal::TERM);
    let output = child.wait_with_output().expect("ends");
    assert_eq!(output.status.signal(), Some(Signal::TERM.as_raw()));
}

#[test]
fn a_lease_that_expires_while_in_use_is_reported_once() {
    let fixture = Fixture::with_session("lifetime = 2\nmaximum_lifetime = 2");
    let child = fixture.hold("");
    let expected_message = "session.ci expired while its values were in use";
    fixture.wait_until(|| fixture.stderr().contains(expected_message));
    // Leaves time for a second report.
    thread::sleep(Duration::from_secs(1));
    fixture.release(child);
    let stderr = fixture.stderr();
    assert_eq!(stderr.matches(expected_message).count(), 1, "{stderr}");
}
