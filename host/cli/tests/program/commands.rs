//! Process hardening, and concurrent keyhost processes.

use std::fs;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use keyhost_test_support::skipped;
use rustix::process::geteuid;

use crate::support::{component, guest, program, run};

const CONFIGURATION: &str = r#"
encryption {
  key_provider "static" "s" {
    key = "00112233445566778899aabbccddeeff"
  }
}
"#;

fn configured() -> tempfile::TempDir {
    let directory = tempfile::tempdir().expect("directory");
    fs::write(directory.path().join("keyhost.hcl"), CONFIGURATION).expect("write");
    directory
}

/// Starts keyhost, and returns once it waits for its input.
fn start_waiting(command: &mut Command, directory: &Path) -> Child {
    let mut child = command
        .current_dir(directory)
        .args(["external", "key_provider.static.s"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("start");

    // The protocol header shows that the process has finished starting up.
    let mut header = [0; 1];
    let stdout = child.stdout.as_mut().expect("stdout");
    stdout.read_exact(&mut header).expect("header");
    child
}

/// Linux gives root the files in `/proc` of a process that its user may not debug.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn the_users_other_processes_cannot_debug_the_process() {
    let directory = configured();
    let mut command = program();
    if geteuid().is_root() {
        // Root owns the files either way, so only their group can show the difference.
        command.gid(12_345);
    }

    let mut child = start_waiting(&mut command, directory.path());
    let memory = fs::metadata(format!("/proc/{}/mem", child.id())).expect("metadata");
    child.kill().expect("kill");
    child.wait().expect("wait");

    assert_eq!((memory.uid(), memory.gid()), (0, 0));
}

#[test]
fn the_process_leaves_no_core_file() {
    let directory = configured();
    let mut child = start_waiting(&mut program(), directory.path());

    let limits = fs::read_to_string(format!("/proc/{}/limits", child.id())).expect("limits");
    let core = limits
        .lines()
        .find(|line| line.starts_with("Max core file size"))
        .expect("core");
    assert_eq!(
        core.split_whitespace().skip(4).take(2).collect::<Vec<_>>(),
        ["0", "0"]
    );
    child.kill().expect("kill");
    child.wait().expect("wait");
}

/// The command prefix that runs a program in a new PID namespace.
const UNSHARE: [&str; 4] = ["unshare", "--map-root-user", "--pid", "--kill-child"];

fn in_pid_namespace(program: &str) -> Command {
    let mut command = Command::new(UNSHARE[0]);
    command.args(&UNSHARE[1..]).arg(program);
    command
}

fn can_create_pid_namespace() -> bool {
    let probe = in_pid_namespace("true").output();
    probe.is_ok_and(|output| output.status.success())
}

/// keyhost looks up a program's process group to kill it. Here the group's leader is outside the
/// namespace, so Linux reports the group as 0.
#[test]
fn a_misbehaving_program_is_stopped_in_a_pid_namespace() {
    if !can_create_pid_namespace() {
        return skipped("`unshare` cannot create a PID namespace");
    }
    let directory = tempfile::tempdir().expect("directory");
    let text = "encryption {\n key_provider \"external\" \"e\" { command = [\"yes\"] }\n}";
    fs::write(directory.path().join("keyhost.hcl"), text).expect("write");
    let mut command = in_pid_namespace(env!("CARGO_BIN_EXE_keyhost"));
    command.env_clear().env("PATH", "/usr/bin:/bin");
    command.current_dir(directory.path());
    let output = run(command.args(["provide", "key_provider.external.e"]), b"");
    assert_eq!(output.code, Some(1), "{}", output.stderr);
    assert!(
        output.stderr.contains("does not follow"),
        "{}",
        output.stderr
    );
}

/// Inside the namespace, neither keyhost's process group nor the foreground one has an ID. keyhost
/// must not take them to be equal, because the kernel stops a background job that restores the
/// terminal's settings.
#[test]
fn a_background_job_in_a_pid_namespace_exits_at_its_time_limit() {
    if !can_create_pid_namespace() {
        return skipped("`unshare` cannot create a PID namespace");
    }
    let directory = tempfile::tempdir().expect("directory");
    let text = r#"encryption {
  key_provider "external" "e" {
    command = ["sh", "-c", "trap '' TTOU; stty -echo < /dev/tty; sleep 60"]
  }
}"#;
    fs::write(directory.path().join("keyhost.hcl"), text).expect("write");
    let script = r#""$@" <<< null & wait $!; echo "status $?"; kill -KILL $!"#;
    let mut command = Command::new("python3");
    command.env_clear().env("PATH", "/usr/bin:/bin");
    command.current_dir(directory.path());
    command.args(["-c", "import pty, sys; pty.spawn(sys.argv[1:])"]);
    command.args(["bash", "-mc", script, "bash"]).args(UNSHARE);
    command.args([env!("CARGO_BIN_EXE_keyhost"), "external"]);
    command.args(["--time-limit=3s", "key_provider.external.e"]);
    let output = run(&mut command, b"").stdout;
    assert!(output.contains("no key after 3s"), "{output}");
    assert!(output.contains("status 1\r"), "{output}");
}

#[test]
fn concurrent_processes_write_one_compile_cache_entry() {
    let directory = configured();
    let text = component("static", &guest("static"), "") + CONFIGURATION;
    fs::write(directory.path().join("keyhost.hcl"), text).expect("write");
    let cache = directory.path().join("cache");
    let provide = || {
        let mut command = program();
        command
            .current_dir(directory.path())
            .env("KEYHOST_CACHE_DIR", &cache);
        run(command.args(["provide", "key_provider.static.s"]), b"")
    };
    std::thread::scope(|scope| {
        let runs = [(); 4].map(|()| scope.spawn(provide));
        for run in runs {
            let run = run.join().expect("run");
            assert_eq!((run.code, run.stderr.as_str()), (Some(0), ""));
            assert!(run.stdout.contains("\"length\": 16"), "{}", run.stdout);
        }
    });
    let entries = fs::read_dir(&cache).expect("cache").count();
    assert_eq!(entries, 1);
}
