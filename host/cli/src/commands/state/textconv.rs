use keyhost::envelope::{Contents, Kind};
use keyhost::state::indent::write_indented;
use keyhost::{StateEncryption, TargetName};
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;

use crate::cli::{Global, StateTextconv};
use crate::error::text;
use crate::{files, stderr};

/// Prints a state for `git diff`. Git aborts if the converter fails, so a state that cannot be
/// decrypted causes only a warning, and its digest is printed instead.
pub(crate) fn run(global: &Global, command: &StateTextconv) -> anyhow::Result<()> {
    let bytes = files::read(&command.file)?;
    let print = |json: &[u8]| files::print_with(&|writer| write_indented(json, writer));
    let Ok(contents @ Contents::Encrypted(_)) = Contents::of(bytes.clone()) else {
        return print(&bytes);
    };
    match decrypt(global, contents) {
        Ok(plaintext) => print(plaintext.expose()),
        Err(error) => {
            let name = files::name(&command.file);
            stderr::warning(&message!(
                "cannot decrypt {name}",
                cause = text::explain(&error)
            ));
            let digest = hex::encode(Digest::of(&bytes).as_bytes());
            files::print(format!("encrypted state, SHA-256 {digest}\n"))
        }
    }
}

fn decrypt(global: &Global, contents: Contents) -> anyhow::Result<Secret> {
    let config = global.load_config()?;
    let providers = global.key_providers(&config);
    let encryption = StateEncryption::new(config.target(&TargetName::State)?, &providers);
    Ok(encryption.open(contents, Kind::State)?.plaintext)
}
