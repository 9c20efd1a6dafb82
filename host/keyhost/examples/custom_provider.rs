//! Runs tofu with the keys of `key_provider "environment" "NAME" {}`.

use std::{env, error::Error, io, path::Path, process, sync::Arc};

use keyhost::agent::{Agent, Options, Server};
use keyhost::tofu::{Callback, Encryption};
use keyhost::{
    Cache, Inputs, KeyProvider, KeyProviders, NewKey, NoLog, ProviderError, Registry, Secret,
};

struct EnvKey;

impl KeyProvider for EnvKey {
    fn new_key(&self) -> Result<NewKey, ProviderError> {
        let metadata = "{}".to_owned();
        let key = self.stored_key(&metadata)?;
        Ok(NewKey { key, metadata })
    }

    fn stored_key(&self, _metadata: &str) -> Result<Secret, ProviderError> {
        let failed =
            |error: &dyn Error| ProviderError::Failed(format!("STATE_KEY: {error}").into());
        let key = env::var("STATE_KEY").map_err(|error| failed(&error))?;
        hex::decode(key)
            .map(Secret::new)
            .map_err(|error| failed(&error))
    }

    fn explain(&self) -> String {
        "the hexadecimal key in $STATE_KEY".to_owned()
    }
}

fn agent(config: &Path) -> keyhost::Result<Agent> {
    let inputs = Inputs::from_environment(env::vars_os())?;
    Agent::new(Options::new(config, inputs).providers(|config| {
        let mut registry = Registry::default();
        registry.register("environment", Vec::new(), |_| Ok(Box::new(EnvKey)));
        KeyProviders::new(config, Cache::none(), Arc::new(NoLog)).with_registry(registry)
    }))
}

fn main() -> Result<process::ExitCode, Box<dyn Error>> {
    // tofu starts this program again whenever it needs a key.
    if let Some(callback) = Callback::from_arguments(env::args_os())? {
        callback.respond(io::stdin(), io::stdout(), agent)?;
        return Ok(process::ExitCode::SUCCESS);
    }

    let server = Server::start(agent(Path::new("keyhost.hcl"))?)?;
    let mut tofu = Encryption::with_current_exe()?.command(&server, env::args_os().skip(1))?;
    let status = tofu.env_remove("STATE_KEY").status()?;
    Ok(u8::try_from(status.code().unwrap_or(1))?.into())
}
