//! Turns the recorded steps into cases, and chooses the sample that runs by default.

use keyhost_test_support::strace::CALLS;

use super::check::Baseline;
use super::fault::{Case, Fault, SERVER_WRITE, START, Step, Target};
use super::scenario::{Backend, Operation};

const SIGNALS: [&str; 4] = ["KILL", "INT", "HUP", "TERM"];
const TARGETS: [Target; 3] = [Target::Group, Target::Keyhost, Target::Tofu];
const KIB: usize = 1024;

/// How many cases of each scenario run by default, besides the essential ones.
const SAMPLE: usize = 2;

/// Every step gets each error that can happen there. A step within the write also gets every signal
/// for every target. The other steps, of which there are hundreds, take those in turns that begin
/// at `offset`.
pub(super) fn cases(baseline: &Baseline, backend: Backend, offset: usize) -> Vec<Case> {
    let signals = TARGETS.map(|target| SIGNALS.map(|signal| Fault::Signal(signal, target)));
    let signals = signals.as_flattened();
    // 5 is coprime to the number of signals, and changes both the signal and the target.
    let mut turns = signals.iter().copied().cycle().step_by(5).skip(offset);
    let half = Fault::FileLimit(baseline.sizes[0] / KIB / 2);
    let kill_child = Fault::Signal("KILL", Target::Child);
    let mut steps = baseline.steps.clone();
    if backend == Backend::Http && !baseline.operation.is_conversion() {
        steps.push(Step::first(SERVER_WRITE));
    }
    let mut cases = Vec::new();
    for step in steps {
        let mut turn = || turns.next().expect("an endless cycle");
        let faults = match step.kind() {
            START => lasting_faults(baseline, backend),
            "before" => vec![Fault::Fail, half, turn(), turn()],
            "after" => vec![Fault::Fail, turn(), turn()],
            "callback" | "decrypt" => vec![Fault::Fail, kill_child, turn()],
            "encrypt" => [&[Fault::Fail, kill_child, Fault::GarbageOnce], signals].concat(),
            "server" => signals.to_vec(),
            kind => panic!("a hook recorded the unknown step `{kind}`"),
        };
        cases.extend(faults.into_iter().map(|fault| Case {
            step: step.clone(),
            fault,
        }));
    }
    cases
}

/// The faults that are set up before keyhost starts.
fn lasting_faults(baseline: &Baseline, backend: Backend) -> Vec<Fault> {
    let [old, new] = baseline.sizes.map(|size| size / KIB);
    // Equal limits stay, because the sizes vary between runs and the sample must not.
    let limits = [0, 1, old / 2, old, old + 1, new];
    let mut faults: Vec<_> = limits.into_iter().map(Fault::FileLimit).collect();
    if backend == Backend::Http && !baseline.operation.is_conversion() {
        faults.push(Fault::ServerRefuses);
    }
    if baseline.operation == Operation::ToMethod {
        faults.extend([Fault::MethodMissing, Fault::GarbageAlways]);
    }
    for (call, error) in CALLS {
        for number in 1..=baseline.calls.iter().filter(|it| *it == call).count() {
            let errors = [None].into_iter().chain(error.map(Some));
            faults.extend(errors.map(|error| Fault::SystemCall {
                call,
                number,
                error,
            }));
        }
    }
    faults
}

/// Keeps the essential cases, and others at even distances from a start that depends on `offset`.
pub(super) fn sample(cases: Vec<Case>, offset: usize) -> Vec<Case> {
    let (mut chosen, others): (Vec<_>, Vec<_>) = cases.into_iter().partition(is_essential);
    let distance = others.len().div_ceil(SAMPLE);
    // Multiples of the golden ratio, 0.618, spread the starts of all scenarios evenly.
    let start = distance * ((offset + 1) * 618 % 1000) / 1000;
    chosen.extend(others.into_iter().skip(start).step_by(distance));
    chosen
}

/// Whether the fault hits a method's write, when `tofu` has already truncated a local state, or
/// makes a method unusable.
fn is_essential(case: &Case) -> bool {
    match case.fault {
        Fault::MethodMissing | Fault::GarbageOnce | Fault::GarbageAlways => true,
        Fault::Signal("KILL", Target::Group) => case.step.kind() == "encrypt",
        _ => false,
    }
}
