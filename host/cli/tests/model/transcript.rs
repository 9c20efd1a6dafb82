//! Records the commands of a sequence, for the report of a failure.

use crate::sandbox::{Output, Sandbox};

#[derive(Default)]
pub(crate) struct Transcript {
    pub(crate) lines: Vec<String>,
    pub(crate) last_output: String,
}

impl Transcript {
    pub(crate) fn run(&mut self, sandbox: &Sandbox, command: &str) -> Output {
        let output = sandbox.run(command);
        let note = if output.succeeded { "" } else { "  # failed" };
        self.lines.push(format!("$ {command}{note}"));
        self.last_output = format!("{}{}", output.stdout, output.stderr);
        output
    }

    pub(crate) fn comment(&mut self, comment: &str) {
        self.lines.push(format!("# {comment}"));
    }

    /// Whether `tofu` created, updated or destroyed a resource in the last command.
    pub(crate) fn changed_a_resource(&self) -> bool {
        self.last_output.contains(" complete after ")
    }
}
