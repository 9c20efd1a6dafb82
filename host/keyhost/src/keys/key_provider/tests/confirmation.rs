//! Secrets are confirmed by the process that makes the key, even if there is an agent.

use std::path::Path;
use std::sync::Arc;

use keyhost_config::reference::Address;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;
use keyhost_secrets::message::Message;

use crate::error::{Error, Result};
use crate::keys::key_provider::metadata::StoredMetadata;
use crate::keys::key_provider::output::{DecryptionKey, Output};
use crate::keys::key_provider::remote::RemoteKeys;
use crate::{Cache, Config, Inputs, KeyProviders, NoLog};

/// An agent that declines every request, as the real one does for an encrypt-only key.
struct DecliningAgent;

impl RemoteKeys for DecliningAgent {
    fn is_available(&self) -> bool {
        true
    }

    fn new_key(&self, _: &Address) -> Result<Option<Output>> {
        Ok(None)
    }

    fn stored_key(&self, _: &Address, _: &StoredMetadata) -> Result<Option<DecryptionKey>> {
        Ok(None)
    }

    fn skipped_recipients(&self, _: &Address) -> Result<Option<Vec<String>>> {
        Ok(None)
    }

    fn odd_passphrase(&self, _: &Address) -> Result<Option<Option<Message>>> {
        Ok(None)
    }

    fn lasting_key(&self, _: &Address, _: &StoredMetadata) -> Result<Option<DecryptionKey>> {
        Ok(None)
    }
}

/// A confirmed key, whose passphrase is the output of a shell script.
fn confirmed_key(script: &str) -> Result<Output> {
    let text = format!(
        r#"variable "passphrase" {{ command = ["sh", "-c", "{script}"] }}
        encryption {{
          key_provider "pbkdf2" "main" {{
            passphrase = var.passphrase
            iterations = 200000
          }}
        }}"#
    );
    let source = Source::new("test".to_owned(), text);
    let config = Config::parse(source, Syntax::Hcl, Path::new(""), &Inputs::default());
    let config = config.expect("configuration");
    let mut providers = KeyProviders::new(&config, Cache::none(), Arc::new(NoLog));
    providers.remote = Some(Arc::new(DecliningAgent));

    let address = "key_provider.pbkdf2.main".parse().expect("address");
    providers.confirmed(&address, |address| providers.new_key(address))
}

#[test]
fn a_secret_is_confirmed_if_the_agent_declines_the_key() {
    confirmed_key("echo always the same passphrase").expect("confirmed");

    for script in [
        "echo the passphrase of process $$",
        "echo op://vault/item/passphrase",
    ] {
        let error = confirmed_key(script).err();
        assert!(
            matches!(error, Some(Error::Config(_))),
            "{script}: {error:?}"
        );
    }
}
