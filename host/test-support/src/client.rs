//! Drives `tofu` or `terraform`.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use tempfile::TempDir;

use crate::paths::tool;
use crate::process::{Run, Running, eventually};

/// `tofu` or `terraform` with a temporary home, working directory and environment.
pub struct Client {
    program: PathBuf,
    home: TempDir,
    environment: Vec<(OsString, OsString)>,
}

impl Client {
    /// Uses `tofu`.
    pub fn tofu() -> Self {
        Self::new("tofu")
    }

    /// Uses the program that `KEYHOST_TEST_CLIENT` names, or else `tofu`. `make test-all` sets
    /// that variable to run the test targets named `terraform` again with Terraform.
    pub fn from_env() -> Self {
        Self::new(env::var("KEYHOST_TEST_CLIENT").as_deref().unwrap_or("tofu"))
    }

    fn new(program: &str) -> Self {
        let mut client = Self {
            program: tool(program),
            home: tempfile::tempdir().expect("home"),
            environment: Vec::new(),
        };

        let home = client.home().to_owned();
        for directory in ["tmp", "work"] {
            fs::create_dir(home.join(directory)).expect(directory);
        }
        client.set_cli_config("");

        client.set("AWS_EC2_METADATA_DISABLED", "true");
        client.set("CHECKPOINT_DISABLE", "1");
        client.set("PATH", "/usr/bin:/bin");
        client.set("TF_CLI_ARGS", "-no-color");
        client.set("TF_CLI_CONFIG_FILE", home.join("terraform.rc"));
        client.set("TMPDIR", home.join("tmp"));
        client.set("HOME", home);
        client
    }

    /// The path of `tofu` or `terraform`.
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Whether the program is OpenTofu.
    pub fn is_tofu(&self) -> bool {
        self.program.ends_with("tofu")
    }

    /// The home directory.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// The working directory.
    pub fn work(&self) -> PathBuf {
        self.home().join("work")
    }

    /// Sets an environment variable for later commands.
    pub fn set(&mut self, name: &str, value: impl Into<OsString>) {
        self.environment.push((name.into(), value.into()));
    }

    /// Replaces the CLI configuration file.
    pub fn set_cli_config(&self, text: &str) {
        fs::write(self.home().join("terraform.rc"), text).expect("CLI configuration");
    }

    /// Writes a file in the working directory, creating its parents.
    pub fn write(&self, file: &str, text: &str) {
        let path = self.work().join(file);
        fs::create_dir_all(path.parent().expect("parent")).expect(file);
        fs::write(path, text).expect(file);
    }

    /// Reads a file in the working directory.
    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.work().join(file)).expect(file)
    }

    /// Waits for a file to appear in the working directory.
    #[track_caller]
    pub fn wait_for_file(&self, file: &str) {
        let path = self.work().join(file);
        assert!(eventually(|| path.is_file()), "{file} did not appear");
    }

    /// Prepares any program to run in the client's directory and environment.
    pub fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env_clear().envs(self.environment.iter().cloned());
        command.current_dir(self.work());
        command
    }

    /// Starts the client.
    pub fn start(&self, arguments: &[&str]) -> Running {
        Running::start(self.command(&self.program).args(arguments))
    }

    /// Runs the client to completion.
    pub fn run(&self, arguments: &[&str]) -> Run {
        self.start(arguments).finish()
    }

    /// Runs `apply -auto-approve`.
    pub fn apply(&self) -> Run {
        self.run(&["apply", "-auto-approve"])
    }
}
