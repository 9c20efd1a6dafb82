//! `key_provider "external"`: the client of OpenTofu's external key provider protocol.
//!
//! This provider's metadata is the program's `external_data`, without the object that OpenTofu
//! wraps it in.

pub(crate) mod program;
pub(super) mod response;

use std::env;
use std::path::PathBuf;
use std::process::Command;

use keyhost_native::{Error, KeyProvider, NewKey, Result, Settings};
use keyhost_policy::descriptor::{Attribute, AttributeType};
use keyhost_secrets::message::message;
use keyhost_secrets::secret::Secret;
use keyhost_secrets::sha256::Digest;
use keyhost_secrets::shown_text;
use serde::Deserialize;

use program::{ProgramError, TIMEOUT};
use response::{PROTOCOL, Response};

pub(crate) const NAME: &str = "external";

/// The largest response, in bytes. It is twice the size limit of a native provider's metadata.
const MAXIMUM_RESPONSE_SIZE: usize = 1 << 20;

/// The environment variable that counts nested external providers. The program may be keyhost with
/// the same configuration, which would otherwise recurse forever.
const DEPTH_VARIABLE: &str = "KEYHOST_EXTERNAL_DEPTH";
const MAXIMUM_DEPTH: u8 = 3;

pub(crate) fn attributes() -> Vec<Attribute> {
    vec![Attribute {
        name: "command".to_owned(),
        kind: AttributeType::ListOfString,
        required: true,
        default: None,
        description: "The program and its arguments. It runs in the configuration's directory."
            .to_owned(),
    }]
}

pub(crate) fn configure(settings: Settings) -> Result<Box<dyn KeyProvider>> {
    let command = settings
        .attributes
        .get("command")
        .map(Vec::<String>::deserialize);
    let mut words = command.into_iter().flatten().flatten();
    let program = words.next().filter(|program| !program.is_empty());
    let program = program
        .ok_or_else(|| Error::Configuration("`command` must start with a program".to_owned()))?;
    let depth = env::var(DEPTH_VARIABLE).map_or(0, |depth| depth.parse().unwrap_or(0));
    if depth >= MAXIMUM_DEPTH {
        return Err(Error::Configuration(
            message!(
                "external key providers are nested more than {MAXIMUM_DEPTH} deep",
                help = "check whether `command` asks keyhost for this same provider"
            )
            .to_string(),
        ));
    }
    Ok(Box::new(External {
        program: program.into(),
        arguments: words.collect(),
        directory: settings.directory.join("."),
        depth,
    }))
}

struct External {
    program: PathBuf,
    arguments: Vec<String>,
    directory: PathBuf,
    depth: u8,
}

impl KeyProvider for External {
    fn new_key(&self) -> Result<NewKey> {
        let response = self.request("null", |it| it.encryption_key.is_some())?;
        Ok(NewKey {
            key: response
                .encryption_key
                .ok_or_else(|| self.missing("encryption_key"))?,
            metadata: response.external_data,
        })
    }

    fn stored_key(&self, metadata: &str) -> Result<Secret> {
        let response = self.request(metadata, |it| it.decryption_key.is_some())?;
        response
            .decryption_key
            .ok_or_else(|| self.missing("decryption_key"))
    }

    /// The program and a digest of its arguments. They are hashed because one may be a credential.
    fn service(&self) -> String {
        let arguments = Digest::of(self.arguments.join("\0").as_bytes());
        format!("{} sha256:{arguments}", self.program.display())
    }

    fn explain(&self) -> String {
        format!("a key from the program {}", shown_text::path(&self.program))
    }
}

impl External {
    fn request(&self, external_data: &str, has_key: fn(&Response) -> bool) -> Result<Response> {
        // Scripts may rely on OpenTofu's formatting, so reproduce it: one line, no spaces, sorted
        // fields.
        let data = serde_json::from_str::<serde_json::Value>(external_data);
        let mut data = data.map_err(|error| Error::Metadata(error.to_string()))?;
        data.sort_all_objects();
        let wrapped = || self.run(&format!("{{\"external_data\":{data}}}"));
        // Without metadata, send a bare `null`, as OpenTofu does since 1.12. Older programs can
        // fail on that or omit a key, so retry with `{"external_data":null}`, as 1.11 sends it.
        let response = match data.is_null().then(|| self.run("null")) {
            None
            | Some(Err(
                ProgramError::Failed(..)
                | ProgramError::FailedWithoutTerminal(..)
                | ProgramError::Invalid(..),
            )) => wrapped(),
            Some(Ok(response)) if !has_key(&response) => wrapped(),
            Some(response) => response,
        };
        response.map_err(|error| Error::Failed(error.to_string()))
    }

    fn run(&self, request: &str) -> std::result::Result<Response, ProgramError> {
        let mut command = Command::new(&self.program);
        command
            .args(&self.arguments)
            .current_dir(&self.directory)
            .env(DEPTH_VARIABLE, (self.depth + 1).to_string());
        PROTOCOL.call(
            &mut command,
            request.as_bytes(),
            TIMEOUT,
            MAXIMUM_RESPONSE_SIZE,
        )
    }

    fn missing(&self, field: &str) -> Error {
        let program = shown_text::path(&self.program);
        Error::Failed(format!("the program {program} returned no {field}"))
    }
}
