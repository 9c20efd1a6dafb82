//! `keyhost exec`: values in a command's hands, and no lease left behind.

use std::fs;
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
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::Value;

use crate::support::{Recorded, Run, cache, component, guest, program, run};

const KEY: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";
const SESSION: &str = "ephemeral_resource.session.ci";
/// Without a variable nothing would reach the command.
const ENV: &str = "--env=ID=ephemeral_resource.session.ci.id";
const BACKUP: &str = "ephemeral_resource.derived-key.backup";

/// A configuration with its storage.
struct Scene(tempfile::TempDir);

impl Scene {
    fn new() -> Self {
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
  lifetime = 4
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

    fn storage(&self) -> EmbeddedStorage {
        EmbeddedStorage::new(self.0.path().join("leases.redb"))
    }

    /// The leases that live, by their names.
    fn leases(&self) -> Vec<String> {
        self.storage().keys("ephemeral/session").expect("leases")
    }

    /// What the storage has of a lease: encrypted, and so another at each renewal.
    fn lease(&self, name: &str) -> Option<Vec<u8>> {
        let record = self.storage().get("ephemeral/session", name);
        record.expect("it reads")
    }

    /// Waits for a number of leases.
    fn wait_for(&self, count: usize) -> Vec<String> {
        let end = Instant::now() + Duration::from_secs(20);
        loop {
            let leases = self.leases();
            if leases.len() == count {
                return leases;
            }
            assert!(Instant::now() < end, "{leases:?}, not {count}");
            thread::sleep(Duration::from_millis(20));
        }
    }
}

fn signal(child: &Child, signal: Signal) {
    let pid = i32::try_from(child.id()).expect("pid");
    // It may have ended a moment ago.
    let _ = kill_process(Pid::from_raw(pid).expect("pid"), signal);
}

#[test]
fn the_command_has_the_values_and_its_code_counts() {
    let scene = Scene::new();
    let script = "printf '%s %s %s' \"$TOKEN\" \"$ID\" \"$SUBKEY\"; exit 7";
    let variables = ["--env=TOKEN=token", "--env=ID=id", "--env=SUBKEY=hex"];
    let command = ["--", "sh", "-c", script];
    let answer = scene.run(&[&[SESSION, BACKUP][..], &variables, &command].concat());
    assert_eq!((answer.code, answer.stderr.as_str()), (Some(7), ""));
    let values: Vec<_> = answer.stdout.split(' ').collect();
    let [token, id, subkey] = values[..] else {
        panic!("{}", answer.stdout);
    };
    // RFC 7519 and RFC 7515, by hand.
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
    // HKDF by Python's hmac, as in the guest's own cases.
    let cases = fs::read_to_string(guest("derived-key").with_extension("compliance.toml"));
    assert!(
        cases
            .expect("cases")
            .contains(&format!("hex = \"{subkey}\"")),
        "{subkey}"
    );
    assert_eq!(scene.leases(), [""; 0]);
}

#[test]
fn variables_are_chosen_and_keyhosts_own_are_kept_away() {
    let scene = Scene::new();
    let mapped = format!("ID={SESSION}.id");
    let arguments = [
        SESSION, BACKUP, "--env", "T=token", "--env", &mapped, "--", "env",
    ];
    let answer = scene.run(&arguments);
    assert_eq!(answer.code, Some(0), "{}", answer.stderr);
    let has = |name: &str| answer.stdout.lines().any(|line| line.starts_with(name));
    assert!(has("T=ey") && has("ID="), "{}", answer.stdout);
    // No component chooses a variable.
    let names: Vec<_> = answer
        .stdout
        .lines()
        .filter_map(|line| line.split_once('='))
        .collect();
    let names: Vec<_> = names.into_iter().map(|(name, _)| name).collect();
    let own = [
        "ID",
        "KEYHOST_CACHE_DIR",
        "KEYHOST_CONFIG",
        "KEYHOST_RUN",
        "KEYHOST_RUN_INPUTS",
        "T",
    ];
    assert!(names.iter().all(|name| own.contains(name)), "{names:?}");
    assert!(!answer.stdout.contains(KEY), "{}", answer.stdout);
    let mut whole = scene.command(&[SESSION, ENV, "--", "env"]);
    whole.envs([
        ("TF_VAR_key", "a"),
        ("TF_VAR_region", "b"),
        ("TF_ENCRYPTION", "remote_state_data_sources {}"),
    ]);
    let answer = run(&mut whole, b"");
    let has = |answer: &Run, name: &str| answer.stdout.lines().any(|line| line.starts_with(name));
    assert!(has(&answer, "TF_VAR_region=b"), "{}", answer.stderr);
    assert!(!has(&answer, "TF_VAR_key") && !has(&answer, "TF_ENCRYPTION"));
    let mut whole = scene.command(&[SESSION, ENV, "--keep-env", "--", "env"]);
    let answer = run(whole.env("TF_VAR_key", "a"), b"");
    assert!(has(&answer, "TF_VAR_key=a") && has(&answer, "KEYHOST_VAR_key="));
    let unknown = scene.run(&[SESSION, "--env", "T=nothing", "--", "true"]);
    assert_eq!(unknown.code, Some(2));
    assert!(
        unknown.stderr.contains("unknown output nothing"),
        "{}",
        unknown.stderr
    );
    for arguments in [
        &[SESSION, "--env", "T", "--", "true"][..],
        &[SESSION, "--", "true"],
    ] {
        let wrong = scene.run(arguments);
        assert_eq!(wrong.code, Some(2), "{}", wrong.stderr);
        assert!(wrong.stderr.contains("--env"), "{}", wrong.stderr);
    }
    assert_eq!(scene.leases(), [""; 0]);
}

#[test]
fn a_file_in_memory_takes_the_place_of_variables() {
    let scene = Scene::new();
    let script =
        "cat \"$KEYHOST_VALUES\"; echo; echo x >> \"$KEYHOST_VALUES\"; env | grep -c TOKEN";
    let answer = scene.run(&[SESSION, "--file-descriptor", "--", "sh", "-c", script]);
    let mut lines = answer.stdout.lines();
    let values: Value = serde_json::from_str(lines.next().expect("values")).expect("JSON");
    assert!(
        values[SESSION]["token"]
            .as_str()
            .is_some_and(|token| token.starts_with("ey"))
    );
    assert_eq!(lines.next(), Some("0"));
    assert!(!answer.stderr.is_empty(), "the file is sealed");
}

#[test]
fn a_lease_is_renewed_while_the_command_runs() {
    let scene = Scene::new();
    let mut child = scene.start(&[SESSION, ENV, "--", "sleep", "8"]);
    let name = scene.wait_for(1).remove(0);
    let mut records = Vec::new();
    while child.try_wait().expect("child").is_none() {
        records.extend(scene.lease(&name));
        thread::sleep(Duration::from_millis(200));
    }
    records.dedup();
    assert!(records.len() >= 3, "renewed {} times", records.len() - 1);
    assert_eq!(scene.leases(), [""; 0]);
}

#[test]
fn signals_reach_the_command_and_everything_is_closed() {
    let scene = Scene::new();
    for (sent, script, code) in [
        (
            Signal::TERM,
            "trap 'exit 42' TERM; while :; do sleep 0.05; done",
            42,
        ),
        // A shell has what it starts in the background ignore SIGINT.
        (
            Signal::USR1,
            "trap 'exit 43' USR1; while :; do sleep 0.05; done",
            43,
        ),
        (Signal::TERM, "exec sleep 60", 128 + 15),
    ] {
        let mut child = scene.start(&[SESSION, ENV, "--", "sh", "-c", script]);
        scene.wait_for(1);
        thread::sleep(Duration::from_millis(150));
        signal(&child, sent);
        let status = child.wait().expect("ends");
        assert_eq!(status.code(), Some(code), "{script}");
        assert_eq!(scene.leases(), [""; 0]);
    }
    let killed = scene.run(&[SESSION, ENV, "--", "sh", "-c", "kill -9 $$"]);
    assert_eq!(killed.code, Some(128 + 9));
    assert_eq!(scene.leases(), [""; 0]);
}

/// Whether it comes from a terminal, `timeout` or `kill`: `tofu` takes a second one as "stop at
/// once".
#[test]
fn a_signal_counts_once() {
    let script = "trap 'n=$((n+1))' TERM; i=0; while [ $i -lt 40 ]; do sleep 0.05; i=$((i+1)); done; exit $n";
    let scene = Scene::new();
    let to_group: fn(Pid, Signal) -> _ = kill_process_group;
    for send in [to_group, kill_process] {
        let mut command = scene.command(&[SESSION, ENV, "--", "sh", "-c", script]);
        let mut child = command.process_group(0).spawn().expect("starts");
        scene.wait_for(1);
        thread::sleep(Duration::from_millis(500));
        let pid = i32::try_from(child.id()).expect("pid");
        send(Pid::from_raw(pid).expect("pid"), Signal::TERM).expect("sent");
        assert_eq!(child.wait().expect("ends").code(), Some(1));
    }
}

#[test]
fn what_cannot_be_opened_or_run_leaves_nothing_open() {
    let scene = Scene::new();
    let short = "ephemeral_resource.session.short";
    let answer = scene.run(&[SESSION, short, ENV, "--", "true"]);
    assert_eq!(answer.code, Some(3), "{}", answer.stderr);
    assert!(
        answer.stderr.contains("maximum_lifetime is shorter"),
        "{}",
        answer.stderr
    );
    let unknown = scene.run(&["ephemeral_resource.session.other", ENV, "--", "true"]);
    assert_eq!(unknown.code, Some(3), "{}", unknown.stderr);
    let missing = scene.run(&[SESSION, ENV, "--", "/nonexistent/program"]);
    assert_eq!(missing.code, Some(127), "{}", missing.stderr);
    let directory = scene.run(&[SESSION, ENV, "--", "/tmp"]);
    assert_eq!(directory.code, Some(126), "{}", directory.stderr);
    assert!(
        missing
            .stderr
            .contains("failed to run /nonexistent/program")
    );
    assert_eq!(scene.run(&[SESSION]).code, Some(2));
    assert_eq!(scene.leases(), [""; 0]);
}

/// Kills keyhost in all ways and at any time, also while it opens and closes.
#[test]
fn no_kill_leaves_a_lease_open() {
    const KILLS: u64 = 200;
    let scenes: Vec<_> = (0..4).map(|_| Scene::new()).collect();
    thread::scope(|scope| {
        for (worker, scene) in (0..).zip(&scenes) {
            scope.spawn(move || {
                // On a slow machine, all the timed signals could arrive before a lease is open.
                for sent in [Signal::TERM, Signal::USR1, Signal::KILL] {
                    let hold = scene.0.path().join("hold");
                    fs::write(&hold, "").expect("write");
                    let script = "while [ -e hold ]; do sleep 0.05; done";
                    let mut child = scene.start(&[SESSION, ENV, "--", "sh", "-c", script]);
                    scene.wait_for(1);
                    signal(&child, sent);
                    fs::remove_file(hold).expect("remove");
                    child.wait().expect("ends");
                    scene.wait_for(0);
                }
                for round in 0..KILLS / 4 {
                    let mut child = scene.start(&[SESSION, ENV, "--", "sleep", "0.15"]);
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
    for scene in &scenes {
        scene.wait_for(0);
    }
    // A keeper that was still opening has closed by then, too.
    thread::sleep(Duration::from_secs(1));
    for scene in &scenes {
        scene.wait_for(0);
    }
}

/// The leases of a scene, with a clock that stands until it is set.
fn standing_leases(scene: &Scene, clock: &WallClock) -> Leases {
    let path = scene.0.path().join("keyhost.hcl");
    let inputs = Inputs {
        values: vec![("key".to_owned(), KEY.to_owned())],
        ..Inputs::default()
    };
    let config = Config::load(&path, &inputs).expect("configuration");
    let providers = KeyProviders::new(&config, cache(), Arc::new(Recorded::default()));
    let resources = EphemeralResources::new(providers, Arc::new(scene.storage()));
    let resource = resources
        .load(&SESSION.parse().expect("address"))
        .expect("loads");
    let mut leases = Leases::new(clock.clone(), Box::new(|_| {}));
    leases.open(resource).expect("opens");
    leases
}

const NOW: u64 = 1_800_000_000;

#[test]
fn leases_of_killed_runs_are_forgotten_some_time_after_their_end() {
    let scene = Scene::new();
    let clock = WallClock::standing(NOW);
    // As if the process had been killed.
    std::mem::forget(standing_leases(&scene, &clock));
    clock.set(NOW + 60);
    std::mem::forget(standing_leases(&scene, &clock));
    assert_eq!(scene.leases().len(), 2);
    clock.set(NOW + 86_400);
    std::mem::forget(standing_leases(&scene, &clock));
    assert_eq!(scene.leases().len(), 1);
}

#[test]
fn a_clock_that_is_set_forward_renews_and_a_missed_end_is_no_renewal() {
    let scene = Scene::new();
    let clock = WallClock::standing(NOW);
    let mut leases = standing_leases(&scene, &clock);
    let name = scene.leases().remove(0);
    let first = scene.lease(&name);
    leases.renew_due();
    assert!(scene.lease(&name) == first, "it is not due yet");
    clock.set(NOW + 2);
    leases.renew_due();
    let renewed = scene.lease(&name);
    assert!(renewed != first);
    // A machine that slept past the end cannot bring the lease back.
    clock.set(NOW + 3_000);
    leases.renew_due();
    assert!(scene.lease(&name) == renewed);
    assert!(leases.close_all().is_empty(), "it closes all the same");
    assert_eq!(scene.leases(), [""; 0]);
}

#[test]
fn a_panic_closes_what_is_open() {
    let scene = Scene::new();
    let panicked = thread::scope(|scope| {
        let panics = || {
            let _leases = standing_leases(&scene, &WallClock::standing(NOW));
            assert_eq!(scene.leases().len(), 1);
            panic!("as if by a mistake");
        };
        scope.spawn(panics).join().is_err()
    });
    assert!(panicked);
    assert_eq!(scene.leases(), [""; 0]);
}

/// What an ephemeral resource could give that its author knows, or can guess.
/// Nor does one give more than the host can hold.
#[test]
fn no_resource_gives_a_secret_that_its_author_knows() {
    let scene = Scene::new();
    let path = scene.0.path().join("keyhost.hcl");
    let config = fs::read_to_string(&path).expect("configuration");
    for (name, told) in [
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
        let answer = scene.run(&[address, "--env=T=token", "--", "env"]);
        assert_eq!((answer.code, answer.stdout.as_str()), (Some(1), ""));
        assert!(answer.stderr.contains(told), "{name}: {}", answer.stderr);
    }
}

/// The same component under another type makes other subkeys.
#[test]
fn no_resource_makes_the_subkey_of_another_type() {
    let scene = Scene::new();
    let path = scene.0.path().join("keyhost.hcl");
    let mut config = fs::read_to_string(&path).expect("configuration");
    config += &component("other", &guest("derived-key"), "");
    config += "ephemeral_resource \"other\" \"backup\" {\n  key = key_provider.static.main\n  context = \"backup\"\n}\n";
    fs::write(&path, config).expect("configuration");
    let subkey = |address: &str| {
        let answer = scene.run(&[address, "--env=K=hex", "--", "sh", "-c", "printf %s $K"]);
        assert_eq!(
            (answer.code, answer.stdout.len()),
            (Some(0), 64),
            "{}",
            answer.stderr
        );
        answer.stdout
    };
    assert_eq!(subkey(BACKUP), subkey(BACKUP));
    assert_ne!(subkey(BACKUP), subkey("ephemeral_resource.other.backup"));
}

/// The child of `exec` that keeps the leases.
fn keeper(of: &Child) -> i32 {
    let children = format!("/proc/{0}/task/{0}/children", of.id());
    let end = Instant::now() + Duration::from_secs(20);
    loop {
        let text = fs::read_to_string(&children).expect("children");
        let mut children = text.split_whitespace();
        let keeper = children.find(|child| {
            let called = fs::read_to_string(format!("/proc/{child}/cmdline"));
            called.is_ok_and(|called| called.split('\0').any(|word| word == "--keep"))
        });
        if let Some(keeper) = keeper {
            return keeper.parse().expect("a number");
        }
        assert!(Instant::now() < end, "there is no keeper");
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_keeper_that_is_killed_is_replaced() {
    let scene = Scene::new();
    let mut command = scene.command(&[SESSION, ENV, "--", "sleep", "6"]);
    let child = command.stderr(Stdio::piped()).spawn().expect("starts");
    let lease = scene.wait_for(1).remove(0);
    let before = scene.lease(&lease);
    // Once the command runs, everything was told.
    thread::sleep(Duration::from_millis(500));
    let keeper = Pid::from_raw(keeper(&child)).expect("pid");
    kill_process(keeper, Signal::KILL).expect("kill");
    let output = child.wait_with_output().expect("ends");
    let said = String::from_utf8(output.stderr).expect("UTF-8");
    assert_eq!(output.status.code(), Some(0), "{said}");
    assert!(
        said.contains("taking over the leases of ephemeral_resource.session.ci"),
        "{said}"
    );
    assert_ne!(before, None);
    assert_eq!(scene.leases(), [""; 0], "{said}");
}

/// Resident memory in kibibytes, and open files.
fn usage(process: i32) -> (u64, usize) {
    let status = fs::read_to_string(format!("/proc/{process}/status")).expect("status");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let resident = line.expect("VmRSS").trim().trim_end_matches(" kB");
    let files = fs::read_dir(format!("/proc/{process}/fd")).expect("files");
    (resident.parse().expect("a number"), files.count())
}

#[test]
#[ignore = "takes an hour: `make endurance`"]
fn an_hour_of_renewals_takes_no_more_than_a_minute_of_them() {
    let scene = Scene::new();
    let mut child = scene.start(&[SESSION, ENV, "--", "sleep", "3600"]);
    scene.wait_for(1);
    thread::sleep(Duration::from_secs(60));
    let processes = [i32::try_from(child.id()).expect("pid"), keeper(&child)];
    let before = processes.map(usage);
    thread::sleep(Duration::from_secs(3500));
    for ((memory, files), process) in before.into_iter().zip(processes) {
        let now = usage(process);
        assert!(now.0 < memory + 2_048, "{memory} and now {} KiB", now.0);
        assert_eq!(now.1, files);
    }
    assert!(child.wait().expect("ends").success());
    assert_eq!(scene.leases(), [""; 0]);
}

#[test]
fn a_keeper_that_hangs_does_not_keep_exec() {
    let scene = Scene::new();
    let mut command = scene.command(&[SESSION, ENV, "--", "sleep", "2"]);
    let child = command.stderr(Stdio::piped()).spawn().expect("starts");
    scene.wait_for(1);
    thread::sleep(Duration::from_millis(500));
    let keeper = Pid::from_raw(keeper(&child)).expect("pid");
    kill_process(keeper, Signal::STOP).expect("stop");
    let output = child.wait_with_output().expect("ends");
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(scene.leases(), [""; 0]);
}

#[test]
fn what_cannot_end_well_does_not_begin() {
    let scene = Scene::new();
    for (arguments, told) in [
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
        let answer = scene.run(arguments);
        assert_eq!(answer.code, Some(2), "{}", answer.stderr);
        assert!(answer.stderr.contains(told), "{}", answer.stderr);
    }
    let answer = scene.run(&[SESSION, "--env=T=typo", "--", "true"]);
    assert!(
        answer.stderr.contains("unknown output typo"),
        "{}",
        answer.stderr
    );
    assert_eq!(scene.leases(), [""; 0]);
}

#[test]
fn a_signal_ends_what_still_waits_for_a_variable() {
    let scene = Scene::new();
    let pipe = scene.0.path().join("values");
    let made = Command::new("mkfifo").arg(&pipe).status().expect("mkfifo");
    assert!(made.success());
    // Nobody writes into it.
    let file = format!("--var-file={}", pipe.display());
    let child = scene.start(&[&file, SESSION, ENV, "--", "true"]);
    thread::sleep(Duration::from_millis(300));
    signal(&child, Signal::TERM);
    let output = child.wait_with_output().expect("ends");
    assert_eq!(output.status.signal(), Some(Signal::TERM.as_raw()));
}

#[test]
fn a_lease_that_ends_too_early_is_told_once() {
    let scene = Scene::new();
    let path = scene.0.path().join("keyhost.hcl");
    let config = fs::read_to_string(&path).expect("configuration");
    let ending = config.replace(
        "  lifetime = 4\n",
        "  lifetime = 4\n  maximum_lifetime = 4\n",
    );
    assert_ne!(ending, config);
    fs::write(&path, ending).expect("configuration");
    let answer = scene.run(&[SESSION, ENV, "--", "sleep", "6"]);
    let told = "session.ci expired while its values were in use";
    assert_eq!(answer.stderr.matches(told).count(), 1, "{}", answer.stderr);
    assert_eq!(answer.code, Some(0));
}
