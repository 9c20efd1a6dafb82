//! A client that reaches a private registry through the credentials helper.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use keyhost_test_support::{Client, Run, converse, run};
use serde_json::Value;

use crate::helper::Helper;
use crate::proxy::Proxy;
use crate::registry::Registry;

/// The token that the registry requires in most tests.
pub(crate) const TOKEN: &str = "the-right-token";

pub(crate) const HOST: &str = "reg.example.test";
pub(crate) const HOST_WITH_PORT: &str = "reg.example.test:8443";

pub(crate) struct Fixture {
    pub(crate) client: Client,
    pub(crate) registry: Registry,
    helper: PathBuf,
    helper_args: Vec<String>,
    _proxy: Proxy,
}

impl Fixture {
    /// A registry that requires `token`, and a helper with no tokens.
    pub(crate) fn start(token: &str) -> Self {
        Self::new(token, Helper::empty)
    }

    pub(crate) fn with_failing_helper(token: &str) -> Self {
        Self::new(token, Helper::without_configuration)
    }

    fn new(token: &str, helper: fn(&Path) -> Helper) -> Self {
        let registry = Registry::start(token);
        let proxy = Proxy::to(registry.address());
        let mut client = Client::from_env();
        let trusted = client.home().join("trusted.pem");
        fs::write(&trusted, registry.certificate()).expect("certificate");
        client.set("SSL_CERT_FILE", trusted);
        client.set("HTTPS_PROXY", proxy.url());
        // Hide the system's programs, because `login` opens a browser if it finds one.
        client.set("PATH", client.home().join("bin"));

        let name = Helper::NAME;
        let helper = helper(client.home());
        let plugins = client.home().join(".terraform.d/plugins");
        fs::create_dir_all(&plugins).expect("plugins");
        let link = plugins.join(format!("terraform-credentials-{name}"));
        symlink(&helper.program, &link).expect("link");
        let args = serde_json::to_string(&helper.args).expect("arguments");
        client.set_cli_config(&format!(
            "credentials_helper \"{name}\" {{\n  args = {args}\n}}\n"
        ));
        for (name, value) in &helper.env {
            client.set(name, value);
        }
        Self {
            client,
            registry,
            helper: link,
            helper_args: helper.args,
            _proxy: proxy,
        }
    }

    /// Calls the helper as the client would.
    pub(crate) fn helper(&self, verb: &str, host: &str, input: &str) -> Run {
        let mut command = self.client.command(&self.helper);
        command.args(&self.helper_args).args([verb, host]);
        run(&mut command, input.as_bytes())
    }

    #[track_caller]
    pub(crate) fn store(&self, host: &str, object: &Value) {
        let stored = self.helper("store", host, &object.to_string());
        assert_eq!(stored.expect_success().stdout, "");
    }

    #[track_caller]
    pub(crate) fn stored(&self, host: &str) -> Value {
        let got = self.helper("get", host, "").expect_success();
        serde_json::from_str(&got.stdout).expect("one JSON value")
    }

    /// Installs a module from scratch, so that the client has to contact the registry.
    pub(crate) fn init(&self, module_source: &str) -> Run {
        fs::remove_dir_all(self.client.work()).expect("working directory");
        let module = format!("module \"example\" {{\n  source = \"{module_source}\"\n}}\n");
        self.client.write("main.tf", &module);
        self.client.run(&["init", "-input=false"])
    }

    pub(crate) fn login(&self, host: &str, pasted_token: &str) -> Run {
        let mut command = self.client.command(self.client.program());
        converse(command.args(["login", host]), &["yes", pasted_token])
    }

    pub(crate) fn logout(&self, host: &str) -> Run {
        self.client.run(&["logout", host])
    }
}
