//! `key_provider "external"` accepts the programs that OpenTofu's client accepts.

use keyhost_config::Config;
use keyhost_config::inputs::Inputs;
use keyhost_config::source::Source;
use keyhost_config::syntax::Syntax;

use super::each;
use crate::support::{data, key_providers};

const CONFIG: &str = "encryption {\n key_provider \"external\" \"it\" {\n command = [\"sh\", \"provider.sh\"]\n }\n}\n";

/// The start of the key that the scripts print.
const KEY: &str = "AQIDBAUGBwgJ";

#[test]
fn programs_have_the_same_outcome_as_in_opentofu() {
    let mut vectors = data("vectors/external_protocol.json");
    vectors.retain(|vector| vector["script"].is_string());
    each(&vectors, |vector| {
        let directory = tempfile::tempdir().expect("directory");
        let script = vector["script"].as_str().expect("script");
        std::fs::write(directory.path().join("provider.sh"), script).expect("write");
        let source = Source::new("test".to_owned(), CONFIG.to_owned());
        let config = Config::parse(source, Syntax::Hcl, directory.path(), &Inputs::default());
        let address = "key_provider.external.it".parse().expect("address");
        let result = key_providers(&config.expect("configuration")).new_key(&address);
        let result = result.map(|output| hex::encode(output.keys.encryption_key.expose()));
        let result = result.map_err(|error| error.to_string());

        let first = &vector["steps"][0];
        let second = &vector["steps"][1];
        let round_trips = second["DecryptionMatchesPreviousEncryption"] == true;
        let agrees = match &result {
            Ok(key) => round_trips && first["EncryptionKeyHex"] == *key,
            Err(error) => {
                let is_rejected =
                    error.contains("does not follow") || error.contains("failed with");
                !round_trips && is_rejected == first["Error"].is_string() && !error.contains(KEY)
            }
        };
        agrees.then_some(()).ok_or(format!("{result:?}"))
    });
}
