//! Runs a command under the scripts in `hooks/`, which record its steps and inject a fault.

use std::fs;

use keyhost_test_support::{eventually, repository, strace};

use super::fault::{Case, Fault, SERVER_WRITE, START, Step};
use super::world::World;
use crate::failure::{Checked, Failure, ensure};
use crate::sandbox::Sandbox;

/// A shell reports a death by signal as this plus the signal's number.
const SIGNALLED: u8 = 128;

pub(super) struct Outcome {
    status: u8,
    /// Standard output and standard error.
    pub(super) output: String,
}

impl Outcome {
    pub(super) fn succeeded(&self) -> bool {
        self.status == 0
    }

    pub(super) fn was_killed(&self) -> bool {
        self.status > SIGNALLED
    }
}

pub(super) fn install(sandbox: &Sandbox) {
    let scripts = repository().join("host/cli/tests/model/rewrite/hooks");
    sandbox.prepare(&format!("cp -Rp '{}' ../hooks", scripts.display()));
}

/// Runs the command without a fault, and returns its steps.
pub(super) fn record_steps(world: &mut World, command: &str) -> Result<Vec<Step>, Failure> {
    record(world, command, "")?;
    let log = read(world, "steps");
    let names: Vec<_> = log.lines().collect();
    let step = |(index, name): (usize, &&str)| Step {
        name: (*name).to_owned(),
        number: names[..=index].iter().filter(|it| *it == name).count(),
    };
    Ok(names.iter().enumerate().map(step).collect())
}

/// Runs the command without a fault, and returns the names of its system calls that modify a file.
pub(super) fn record_calls(world: &mut World, command: &str) -> Result<Vec<String>, Failure> {
    let names = strace::CALLS.map(|(call, _)| call).join(",");
    record(
        world,
        command,
        &plan(&Step::first(START), &format!("trace -e {names}")),
    )?;
    let log = read(world, "strace");
    let calls = log.lines().filter_map(|line| line.split_once('('));
    Ok(calls.map(|(name, _)| name.to_owned()).collect())
}

/// Runs the command with the fault, and removes the fault afterwards.
pub(super) fn inject(world: &mut World, command: &str, case: &Case) -> Result<Outcome, Failure> {
    let before = world.stored();
    world.transcript.comment(&case.to_string());
    let outcome = launch(world, command, &plan(&case.step, &case.fault.command()));
    let was_injected = match case.fault {
        Fault::SystemCall { .. } => strace::has_injected(&read(world, "strace")),
        _ => world.sandbox.root.join("run/injected").exists(),
    };
    ensure!(
        was_injected,
        UnexpectedFailure,
        "the command did not reach the recorded step"
    );
    if case.step.name == SERVER_WRITE {
        // The server has the whole request, and stores it even if the client is gone.
        assert!(
            eventually(|| world.stored() != before),
            "the server did not resume"
        );
    }
    world.sandbox.prepare(
        "cd .. && : >run/plan && rm -f run/garble backend/state.readonly backend/state.paused && \
         if [ -e run/method.sh ]; then mv run/method.sh hooks; fi",
    );
    Ok(outcome)
}

fn record(world: &mut World, command: &str, plan: &str) -> Checked {
    let outcome = launch(world, command, plan);
    ensure!(outcome.succeeded(), UnexpectedFailure, "`{command}` failed");
    Ok(())
}

fn plan(Step { name, number }: &Step, fault: &str) -> String {
    format!("step='{name}' number={number} fault=({fault})\n")
}

fn launch(world: &mut World, command: &str, plan: &str) -> Outcome {
    let directory = world.sandbox.root.join("run");
    loop {
        let _ = fs::remove_dir_all(&directory);
        fs::create_dir(&directory).expect("create a directory");
        fs::write(directory.join("plan"), plan).expect("write the plan");
        // Every descendant inherits descriptor 9, so `cat` also waits for those that outlive
        // keyhost. Unlike a file, the pipe is not subject to a file size limit.
        let script = format!("\"$SANDBOX/hooks/launch.sh\" {command} 2>&1 9>&1 | cat");
        let output = world.run(&script).stdout;
        if !strace::needs_retry(&output) {
            let status = read(world, "status")
                .trim()
                .parse()
                .expect("an exit status");
            world.transcript.comment(&format!("exit status {status}"));
            return Outcome { status, output };
        }
    }
}

fn read(world: &World, name: &str) -> String {
    fs::read_to_string(world.sandbox.root.join("run").join(name)).unwrap_or_default()
}
