//! The invariants that hold after a fault. `rewrite.rs` lists them.

use std::fs;

use keyhost_test_support::skipped;
use serde_json::Value;

use super::fault::{Case, Fault, Step, mentions};
use super::hooks::{self, Outcome};
use super::scenario::{Operation, REKEY, RETIRE};
use super::world::{Encryption, World};
use crate::failure::{Checked, Failure, ensure};

const PRESERVED: [&str; 3] = ["lineage", "outputs", "resources"];
const COPY: &str = "a readable copy is in ";

/// What a scenario starts with, and what its command does without a fault.
pub(super) struct Baseline {
    pub(super) operation: Operation,
    pub(super) steps: Vec<Step>,
    /// The system calls of a conversion that modify a file.
    pub(super) calls: Vec<String>,
    /// The length of the stored state before and after the command.
    pub(super) sizes: [usize; 2],
    encryption: Encryption,
    state: Value,
}

impl Baseline {
    pub(super) fn record(world: &mut World, operation: Operation) -> Result<Self, Failure> {
        let (encryption, state) = world.decrypt().expect("the prepared state is readable");
        assert!(PRESERVED.iter().all(|field| !state[field].is_null()));
        assert!(operation.is_conversion() || encryption != operation.goal());
        let command = operation.command();
        let size = world.stored().len();
        world.save();
        let mut calls = Vec::new();
        if operation.is_conversion() && cfg!(target_os = "linux") {
            calls = hooks::record_calls(world, &command)?;
            assert!(
                calls.iter().any(|call| call.starts_with("rename")),
                "strace missed the edit"
            );
            world.restore();
        } else if operation.is_conversion() {
            skipped("strace exists only on Linux");
        }
        let steps = hooks::record_steps(world, &command)?;
        let has = |kind| steps.iter().any(|step| step.kind() == kind);
        assert!(
            operation == Operation::Convert || has("callback"),
            "the hooks missed steps"
        );
        assert_eq!(operation == Operation::ToMethod, has("encrypt"));
        let baseline = Self {
            operation,
            steps,
            calls,
            sizes: [size, world.stored().len()],
            encryption,
            state,
        };
        baseline.check_effect(world)?;
        if operation.is_conversion() {
            baseline.finish_conversion(world)?;
        }
        Ok(baseline)
    }

    pub(super) fn check(&self, world: &mut World, case: &Case) -> Checked {
        world.restore();
        let before = world.stored();
        let outcome = hooks::inject(world, &self.operation.command(), case)?;
        if case.fault == Fault::GarbageOnce && world.is_remote() && world.decrypt().is_none() {
            restore_named_copy(world, &outcome)?;
        }
        let encryption = self.check_state(world)?;
        ensure!(
            [self.encryption, self.operation.goal()].contains(&encryption),
            WrongReaders,
            "the encryption is {encryption:?}, which is neither the old nor the new one"
        );
        if self.operation.is_conversion() || case.fault == Fault::GarbageAlways {
            ensure!(
                world.stored() == before,
                SideEffect,
                "the state was written"
            );
        }
        if outcome.succeeded() {
            self.check_effect(world)?;
        }
        // With the same files as at the start, a repetition would be the recorded run again.
        if !world.is_unchanged() {
            self.repeat(world, case)?;
        }
        // This comes last, so that a vague message does not hide a worse violation.
        world.transcript.last_output.clone_from(&outcome.output);
        ensure!(
            outcome.succeeded() || outcome.was_killed() || case.fault.is_named_in(&outcome.output),
            WrongReport,
            "the error does not name the cause"
        );
        Ok(())
    }

    /// Checks that the state is readable and has its old contents, and returns its encryption.
    fn check_state(&self, world: &mut World) -> Result<Encryption, Failure> {
        let decrypted = world.decrypt();
        let size = world.stored().len();
        ensure!(
            decrypted.is_some(),
            Unreadable,
            "the state of {size} bytes is unreadable"
        );
        let (encryption, state) = decrypted.expect("checked above");
        for field in PRESERVED {
            ensure!(
                state[field] == self.state[field],
                Unreadable,
                "`{field}` has changed"
            );
        }
        Ok(encryption)
    }

    /// Invariant 2.
    fn check_effect(&self, world: &mut World) -> Checked {
        let encryption = self.check_state(world)?;
        let config = world.read("keyhost.hcl");
        ensure!(
            encryption == self.operation.goal(),
            FalsePass,
            "the command succeeded, but the encryption is {encryption:?}"
        );
        let is_configured = match self.operation {
            Operation::Convert => config.contains("key_provider \"team\""),
            Operation::Retire => !config.contains("fallback"),
            _ => true,
        };
        ensure!(
            is_configured,
            FalsePass,
            "the command succeeded, but keyhost.hcl is\n{config}"
        );
        Ok(())
    }

    /// Invariant 4.
    fn repeat(&self, world: &mut World, case: &Case) -> Checked {
        if matches!(case.fault, Fault::Signal(..)) {
            // As `tofu force-unlock` does. No other fault may leave a lock.
            let _ = fs::remove_file(world.sandbox.backend().join("state.lock"));
        }
        let command = self.operation.command();
        if !self.operation.is_conversion() {
            world.succeed(&command)?;
            return self.check_effect(world);
        }
        world.succeed("keyhost exec -- tofu output padding")?;
        let again = world.run(&command);
        let is_done = self.operation == Operation::Convert
            && mentions(&again.stderr, "to finish a conversion, run `keyhost rekey`");
        ensure!(
            again.succeeded || is_done,
            UnexpectedFailure,
            "`{command}` cannot be repeated"
        );
        self.check_effect(world)?;
        self.finish_conversion(world)
    }

    /// Runs the steps that follow the command, and checks that only the team key remains.
    fn finish_conversion(&self, world: &mut World) -> Checked {
        if self.operation == Operation::Convert {
            world.succeed(REKEY)?;
            world.succeed(RETIRE)?;
        }
        // This also fails while a fallback remains.
        world.succeed("keyhost status --check")?;
        let encryption = self.check_state(world)?;
        ensure!(
            encryption == Encryption::CurrentGeneration,
            WrongReaders,
            "after the conversion, the encryption is {encryption:?}"
        );
        Ok(())
    }
}

/// Stores the copy that the error names in the backend.
fn restore_named_copy(world: &mut World, outcome: &Outcome) -> Checked {
    ensure!(
        !outcome.succeeded(),
        FalsePass,
        "the command succeeded, but the state is unreadable"
    );
    let rest = outcome.output.split_once(COPY).unwrap_or_default().1;
    let path = rest.split_whitespace().next().unwrap_or_default();
    let path = path.trim_end_matches([',', '.', ':', ';']);
    let copy = fs::read(world.sandbox.checkout.join(path));
    ensure!(
        copy.is_ok(),
        Unreadable,
        "the state is unreadable, and the error names no copy"
    );
    world
        .transcript
        .comment(&format!("store {path} in the backend"));
    fs::write(world.state_path(), copy.expect("checked above")).expect("write the state");
    Ok(())
}
