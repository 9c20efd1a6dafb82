//! Small files that describe much: none takes much memory or time.

mod kinds;

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use wasm_encoder::{
    ComponentExportKind, ComponentInstanceSection, ComponentSection, ComponentSectionId, RawSection,
};

use crate::support::{guest, peak, program};
use kinds::{KINDS, Kind};

const MEBIBYTE: usize = 1 << 20;

/// The most memory that `keyhost inspect` may take, in bytes.
const MEMORY: usize = 200 * MEBIBYTE;

/// The most processor time that it may take: 15 seconds on two processors.
const TIME: Duration = Duration::from_secs(30);

/// How many times more than what is accepted is tried, too, and how many more at most.
const FAR_MORE: (usize, usize) = (3, 50_000);

/// What a text describes. The tool is optimised, which the crate behind it is not in tests.
fn component(name: &str, text: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("bomb {name}.wat"));
    fs::write(&path, text).expect("write");
    let parsed = Command::new("wasm-tools").arg("parse").arg(&path).output();
    let parsed = parsed.expect("wasm-tools, which `make tools` installs");
    assert!(parsed.status.success(), "{name}: {parsed:?}");
    fs::remove_file(path).expect("remove");
    parsed.stdout
}

/// Writes a guest that works, with another component in it.
fn guest_with(name: &str, component: &[u8]) -> PathBuf {
    let mut wasm = fs::read(guest("static")).expect("guest");
    let types = wasmparser::validate(&wasm).expect("guest");
    let index = u32::try_from(types.component_count()).expect("few");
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

/// Runs `keyhost inspect` within the bounds, without a cache. Returns its error,
/// where it has one.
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
        let memory = peak(&child).unwrap_or(0);
        let time = processor_time(&child);
        if memory > MEMORY || time > TIME {
            child.kill().expect("it can be stopped");
            child.wait().expect("it ends");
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

/// What a running process has taken, as Linux counts it, in hundredths of a second.
fn processor_time(child: &Child) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{}/stat", child.id()));
    let stat = stat.expect("the bounds cannot be measured without /proc");
    let fields = stat.rsplit(')').next().unwrap_or_default();
    let times = fields.split_whitespace().skip(11).take(2);
    let hundredths: u64 = times.filter_map(|time| time.parse::<u64>().ok()).sum();
    Duration::from_millis(hundredths * 10)
}

/// Inspects a component of each kind, with as many things as `count` says, and tells
/// `judge` of it.
fn each_kind(count: fn(&Kind) -> usize, judge: fn(&str, Option<String>)) {
    let kinds = Mutex::new(KINDS.iter());
    let inspect_kinds = || {
        while let Some(kind) = { kinds.lock().expect("kinds").next() } {
            let (name, count) = (kind.name, count(kind));
            let path = guest_with(
                &format!("{name} {count}"),
                &component(name, &kind.text(count)),
            );
            judge(name, inspect(&path));
            fs::remove_file(path).expect("remove");
        }
    };
    thread::scope(|scope| {
        scope.spawn(inspect_kinds);
        scope.spawn(inspect_kinds);
    });
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn no_small_file_takes_much_memory_or_time() {
    each_kind(
        |kind| (kind.accepted.max(2) * FAR_MORE.0).min(kind.accepted + FAR_MORE.1),
        |name, error| {
            let told = error.is_none_or(|error| error.contains("cannot be used"));
            assert!(told, "{name}");
        },
    );
}

#[test]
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

/// What may just be compiled takes the most.
#[test]
#[ignore = "takes minutes, and changes with wasmtime alone: `make endurance`"]
fn what_is_accepted_takes_little_memory_and_time() {
    each_kind(
        |kind| kind.accepted,
        |name, error| assert_eq!(error, None, "{name}"),
    );
}
