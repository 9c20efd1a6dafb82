//! Decrypts a state with the configuration in `keyhost.hcl`.

use std::error::Error;
use std::io::{self, Write};
use std::sync::Arc;

use keyhost::{
    Cache, Config, Contents, Inputs, KeyProviders, Kind, NoLog, StateEncryption, TargetName,
};

fn main() -> Result<(), Box<dyn Error>> {
    let path = std::env::args()
        .nth(1)
        .ok_or("the path of a state is missing")?;

    let inputs = Inputs::from_environment(std::env::vars_os())?;
    let config = Config::load("keyhost.hcl".as_ref(), &inputs)?;
    let providers = KeyProviders::new(&config, Cache::none(), Arc::new(NoLog));
    let states = StateEncryption::new(config.target(&TargetName::State)?, &providers);

    let contents = Contents::of(std::fs::read(path)?.into())?;
    let opened = states.open(contents, Kind::State)?;
    io::stdout().write_all(opened.plaintext.expose())?;
    Ok(())
}
