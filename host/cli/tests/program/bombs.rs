//! Compilation bombs: small components that are expensive to compile or instantiate. keyhost must
//! accept or refuse each within bounded memory and time.

mod kinds;

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use keyhost_secrets::threads;
use wasm_encoder::{
    ComponentExportKind, ComponentInstanceSection, ComponentSection, ComponentSectionId, RawSection,
};

use crate::support::{guest, peak_memory, program, tool};
use kinds::{KINDS, Kind};

const MEBIBYTE: usize = 1 << 20;

/// The memory limit for `keyhost inspect`, in bytes.
const MAX_MEMORY: usize = 200 * MEBIBYTE;

/// The CPU time limit for `keyhost inspect`, summed over all threads. It equals 15 seconds
/// on two cores.
const MAX_CPU_TIME: Duration = Duration::from_secs(30);

/// `(factor, cap)` for the repetition count of an oversized test component: [`Kind::accepted`]
/// times `factor`, but at most `accepted + cap`.
const EXCESS: (usize, usize) = (3, 50_000);

/// Assembles WAT with `wasm-tools`, which is optimised, unlike the `wat` crate in a test build.
fn component(name: &str, text: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("bomb {name}.wat"));
    fs::write(&path, text).expect("write");
    let parsed = Command::new(tool("wasm-tools"))
        .arg("parse")
        .arg(&path)
        .output();
    let parsed = parsed.expect("wasm-tools");
    assert!(parsed.status.success(), "{name}: {parsed:?}");
    fs::remove_file(path).expect("remove");
    parsed.stdout
}

/// Writes a working guest that embeds and instantiates `component`.
fn guest_with(name: &str, component: &[u8]) -> PathBuf {
    let mut wasm = fs::read(guest("static")).expect("guest");
    let types = wasmparser::validate(&wasm).expect("guest");
    let index = u32::try_from(types.component_count()).expect("the count fits in u32");
    let section = RawSection {
        id: ComponentSectionId::Component.into(),
        data: component,
    };
    section.append_to_component(&mut wasm);
    let mut instance = ComponentInstanceSection::new();
    let no_arguments: [(&str, ComponentExportKind, u32); 0] = [];
    instance.instantiate(index, no_arguments);
    instance.append_to_component(&mut wasm);
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("bomb {name}.wasm"));
    fs::write(&path, wasm).expect("write");
    path
}

/// Runs `keyhost inspect` without a cache, and panics if it exceeds a limit. Returns its error
/// message, if it fails.
fn inspect(path: &Path) -> Option<String> {
    let mut child = program()
        .env_remove("KEYHOST_CACHE_DIR")
        .arg("inspect")
        .arg(path)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program starts");
    let status = loop {
        let memory = peak_memory(&child).unwrap_or(0);
        let time = cpu_time(&child);
        if memory > MAX_MEMORY || time > MAX_CPU_TIME {
            child.kill().expect("kill");
            child.wait().expect("wait");
            let memory = memory / MEBIBYTE;
            panic!("{}: {memory} MiB, {time:?}", path.display());
        }
        if let Some(status) = child.try_wait().expect("wait") {
            break status;
        }
        thread::sleep(Duration::from_millis(1));
    };
    let mut error = String::new();
    let mut stderr = child.stderr.take().expect("stderr");
    stderr.read_to_string(&mut error).expect("UTF-8");
    (!status.success()).then_some(error)
}

/// The CPU time that a running process has used. `/proc` reports it in hundredths of a second.
fn cpu_time(child: &Child) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{}/stat", child.id()));
    let stat = stat.expect("the bounds cannot be measured without /proc");
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let times = fields.split_whitespace().skip(11).take(2);
    let hundredths: u64 = times.filter_map(|time| time.parse::<u64>().ok()).sum();
    Duration::from_millis(hundredths * 10)
}

/// Inspects a component of each kind with `count` repetitions, and passes the result to `check`.
fn each_kind(count: fn(&Kind) -> usize, check: fn(&str, Option<String>)) {
    threads::map(KINDS, 2, |kind| {
        let name = kind.name;
        let count = count(kind);
        let path = guest_with(
            &format!("{name} {count}"),
            &component(name, &kind.text(count)),
        );
        check(name, inspect(&path));
        fs::remove_file(path).expect("remove");
    });
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow: `make test-all`")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn no_small_file_takes_much_memory_or_time() {
    each_kind(
        |kind| (kind.accepted.max(2) * EXCESS.0).min(kind.accepted + EXCESS.1),
        |name, error| {
            let is_accepted_or_refused = error.is_none_or(|error| error.contains("cannot be used"));
            assert!(is_accepted_or_refused, "{name}");
        },
    );
}

#[test]
#[ignore = "needs wasm-tools: `make test-all`"]
fn allocations_are_counted_for_every_instance() {
    for kind in KINDS
        .iter()
        .filter(|kind| kind.name.starts_with("per instance"))
    {
        let name = format!("{}, far too many", kind.name);
        let path = guest_with(&name, &component(&name, &kind.text(kind.accepted * 15)));
        let error = inspect(&path).expect(&name);
        assert!(
            error.contains("more memory than is allowed"),
            "{name}: {error}"
        );
        fs::remove_file(path).expect("remove");
    }
}

/// A Rust guest exhausts the stack in its own memory first. This function uses only the host's.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn endless_recursion_traps_before_the_hosts_stack_overflows() {
    let text = "(component
        (core module $m (func $f call $f) (start $f))
        (core instance (instantiate $m)))";
    let path = guest_with("recursion", &wat::parse_str(text).expect("WAT"));

    let error = inspect(&path).expect("a trap");
    assert!(error.contains("call stack exhausted"), "{error}");
}

/// Components just under the limits are the most expensive, because they are compiled.
#[test]
#[ignore = "takes minutes, and changes only with wasmtime: `make endurance`"]
fn accepted_components_stay_within_the_memory_and_time_limits() {
    each_kind(
        |kind| kind.accepted,
        |name, error| assert_eq!(error, None, "{name}"),
    );
}
