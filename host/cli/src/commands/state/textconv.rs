use keyhost::envelope::{Contents, Kind};
use keyhost::error::Blame;
use keyhost::state::indent::write_indented;
use keyhost::{StateEncryption, TargetName};
use keyhost_secrets::sha256::Digest;

use crate::cli::{Global, StateTextconv};
use crate::{files, stderr};

/// Prints a state for `git diff`. Git aborts if the converter fails, so no content is an error.
pub(crate) fn run(global: &Global, command: &StateTextconv) -> anyhow::Result<()> {
    let bytes = files::read(&command.file)?;
    let print = |json: &[u8]| files::print_with(&|writer| write_indented(json, writer));
    let Ok(contents @ Contents::Encrypted(_)) = Contents::of(bytes.clone()) else {
        return print(&bytes);
    };
    let config = global.load_config()?;
    let providers = global.key_providers(&config);
    let encryption = StateEncryption::new(config.target(&TargetName::State)?, &providers);
    match encryption.open(contents, Kind::State) {
        Ok(opened) => print(opened.plaintext.expose()),
        Err(error) if error.blame() == Blame::Other => {
            stderr::warning(&format!(
                "cannot decrypt {}\n  {error}",
                files::name(&command.file)
            ));
            let digest = hex::encode(Digest::of(&bytes).as_bytes());
            files::print(format!("encrypted state, SHA-256 {digest}\n"))
        }
        Err(error) => Err(error.into()),
    }
}
