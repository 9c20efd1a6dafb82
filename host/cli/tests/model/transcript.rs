//! Records the commands of a sequence, for the report of a failure.

use crate::sandbox::{Output, Sandbox};

#[derive(Default)]
pub(crate) struct Transcript {
    pub(crate) lines: Vec<String>,
    pub(crate) last_output: String,
    /// The first line of each warning that has not been checked yet.
    pub(crate) warnings: Vec<String>,
}

impl Transcript {
    pub(crate) fn run(&mut self, sandbox: &Sandbox, command: &str) -> Output {
        let output = sandbox.run(command);
        let note = if output.succeeded { "" } else { "  # failed" };
        self.lines.push(format!("$ {command}{note}"));
        self.last_output = format!("{}{}", output.stdout, output.stderr);

        let lines = self.last_output.lines();
        let warnings = lines.filter(|line| line.contains("warning: "));
        self.warnings.extend(warnings.map(str::to_owned));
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
