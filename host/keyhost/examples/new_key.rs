//! Gets a new key from a key provider, then recovers the same key from its metadata.

use std::error::Error;
use std::io::{self, Write};
use std::sync::Arc;

use keyhost::key_provider::metadata::Purpose;
use keyhost::{Cache, Config, Inputs, KeyProviders, NoLog};

fn main() -> Result<(), Box<dyn Error>> {
    let address = std::env::args()
        .nth(1)
        .ok_or("the address of a key provider is missing")?;

    let inputs = Inputs::from_environment(std::env::vars_os())?;
    let config = Config::load("keyhost.hcl".as_ref(), &inputs)?;
    let providers = KeyProviders::new(&config, Cache::none(), Arc::new(NoLog));

    let new = providers.provide(&address.parse()?, &Purpose::Encrypt)?;
    let stored = providers.provide(&address.parse()?, &Purpose::Decrypt(new.metadata))?;

    let is_same = stored.keys.decryption_key == Some(new.keys.encryption_key);
    let length = stored.keys.encryption_key.len();
    writeln!(io::stdout(), "{length} bytes, round-trips: {is_same}")?;
    Ok(())
}
