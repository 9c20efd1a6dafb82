//! A `tofu` or `terraform` client with keyhost's plugin installed.

use std::fs;
use std::ops::Deref;
use std::os::unix::fs::symlink;

use keyhost_storage::{EmbeddedStorage, Storage};
use keyhost_test_support::{Client, Run, eventually, run};

pub(crate) const KEYHOST: &str = env!("CARGO_BIN_EXE_keyhost");
pub(crate) const PLUGIN: &str = "terraform-provider-keyhost";

pub(crate) const KEY: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

/// A cache directory that all tests share, so that each component is compiled only once.
const CACHE: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/provider-cache");

const HEAD: &str = r#"
terraform {
  required_providers {
    keyhost = {
      source = "keyhost.local/keyhost/keyhost"
    }
  }
}
"#;

pub(crate) struct Fixture(Client);

impl Deref for Fixture {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.0
    }
}

impl Fixture {
    pub(crate) fn new(configuration: &str) -> Self {
        let mut client = Self(Client::from_env());
        client.0.set("XDG_CACHE_HOME", CACHE);
        let text = format!(
            "storage \"file\" {{\n  path = \"leases.redb\"\n  method = method.aes_gcm.main\n}}\nencryption {{\n  key_provider \"static\" \"main\" {{\n    key = \"{KEY}\"\n  }}\n  method \"aes_gcm\" \"main\" {{\n    keys = key_provider.static.main\n  }}\n}}\n",
        );
        client.write("keyhost.hcl", &text);
        client.write_module(".", configuration);
        symlink(KEYHOST, client.work().join(PLUGIN)).expect("link");
        let printed = client.plugin("dev-overrides");
        let (settings, module) = printed.split_once("# Into the module:").expect("two parts");
        assert_eq!(module.trim(), HEAD.trim());
        client.set_cli_config(settings);
        client
    }

    /// Appends to keyhost's configuration.
    pub(crate) fn configure(&self, more: &str) {
        self.write("keyhost.hcl", &(self.read("keyhost.hcl") + more));
    }

    pub(crate) fn write_module(&self, directory: &str, configuration: &str) {
        let text = format!("{HEAD}{configuration}");
        self.write(&format!("{directory}/main.tf"), &text);
    }

    pub(crate) fn storage(&self) -> EmbeddedStorage {
        EmbeddedStorage::new(self.work().join("leases.redb"))
    }

    /// The output of one of the plugin's own commands.
    pub(crate) fn plugin(&self, command: &str) -> String {
        run(self.command(self.work().join(PLUGIN)).arg(command), b"")
            .expect_success()
            .stdout
    }

    /// Runs the client under `keyhost exec`.
    pub(crate) fn exec(&self, arguments: &[&str]) -> Run {
        let mut command = self.command(KEYHOST);
        command.args(["exec", "--"]).arg(self.program());
        run(command.args(arguments), b"")
    }

    fn leases(&self) -> Vec<String> {
        self.storage().keys("ephemeral/session").expect("leases")
    }

    /// The stored record of a lease. It is encrypted, so a test can see only that it changes at
    /// each renewal.
    pub(crate) fn lease(&self, name: &str) -> Option<Vec<u8>> {
        let record = self.storage().get("ephemeral/session", name);
        record.expect("read")
    }

    /// Waits for the lease that the apply phase opens. The plan's lease is closed before the
    /// provisioner runs.
    pub(crate) fn wait_for_lease(&self) -> String {
        self.wait_for_file("token");
        let leases = self.leases();
        assert_eq!(leases.len(), 1, "{leases:?}");
        leases[0].clone()
    }

    pub(crate) fn assert_nothing_open(&self) {
        let is_closed = eventually(|| self.leases().is_empty());
        assert!(is_closed, "open: {:?}", self.leases());
    }

    pub(crate) fn assert_not_in_state(&self, secret: &str) {
        for entry in fs::read_dir(self.work()).expect("files").flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.contains("tfstate") {
                let text = fs::read_to_string(entry.path()).expect("state");
                assert!(!text.contains(secret), "{name}");
            }
        }
    }
}
