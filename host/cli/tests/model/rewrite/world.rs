//! A sandbox with one module and its backend, which can be reset between cases.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;

use keyhost_test_support::{Server, repository};
use serde_json::Value;

use super::hooks;
use super::scenario::Backend;
use crate::failure::{Checked, Counterexample, Failure, ensure};
use crate::identities::Identities;
use crate::model::OPERATOR;
use crate::sandbox::{Output, Sandbox};
use crate::team::envelope::Envelope;
use crate::team::oracle::Oracle;
use crate::transcript::Transcript;

/// The directories of the sandbox that a command can change.
const MUTABLE: &str = "backend checkout-0 home tmp";

/// What `hooks/method.sh` puts before a state.
const METHOD_PREFIX: &[u8] = b"sealed";

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Encryption {
    None,
    Age,
    EarlierGeneration,
    CurrentGeneration,
    Method,
}

pub(super) struct World {
    server: Option<Server>,
    pub(super) sandbox: Sandbox,
    pub(super) transcript: Transcript,
    oracle: Oracle,
}

impl World {
    pub(super) fn new(backend: Backend) -> Self {
        let sandbox = Sandbox::new();
        sandbox.prepare("git init -q --template=");
        hooks::install(&sandbox);
        let identities = Identities::generate(&sandbox.identities(), [OPERATOR.to_owned()].into());
        let world = Self {
            server: (backend == Backend::Http).then(|| start_server(&sandbox)),
            sandbox,
            transcript: Transcript::default(),
            oracle: Oracle::new(identities),
        };
        world.write("operator.pub", world.oracle.identities.recipient(OPERATOR));
        if let Some(server) = &world.server {
            let url = server.url("http");
            let settings = ["address", "lock_address", "unlock_address"]
                .map(|name| format!("{name} = \"{url}/state\"\n"))
                .concat();
            world.write(
                "backend.tf",
                &format!("terraform {{\nbackend \"http\" {{\n{settings}}}\n}}\n"),
            );
        }
        world
    }

    pub(super) fn is_remote(&self) -> bool {
        self.server.is_some()
    }

    pub(super) fn write(&self, name: &str, contents: &str) {
        self.sandbox
            .write(&[(name.into(), contents.to_owned())].into());
    }

    /// Reads a file of the checkout. A missing file counts as empty.
    pub(super) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.sandbox.checkout.join(name)).unwrap_or_default()
    }

    pub(super) fn run(&mut self, command: &str) -> Output {
        self.transcript.run(&self.sandbox, command)
    }

    pub(super) fn succeed(&mut self, command: &str) -> Checked {
        ensure!(
            self.run(command).succeeded,
            UnexpectedFailure,
            "`{command}` failed"
        );
        Ok(())
    }

    pub(super) fn save(&self) {
        self.sandbox
            .prepare(&format!("cd .. && mkdir saved && cp -Rp {MUTABLE} saved"));
    }

    pub(super) fn restore(&mut self) {
        self.sandbox
            .prepare(&format!("cd .. && rm -rf {MUTABLE} && cp -Rp saved/* ."));
        self.transcript = Transcript::default();
    }

    /// Whether all files are as [`Self::save`] found them.
    pub(super) fn is_unchanged(&self) -> bool {
        let script =
            format!("cd .. && for it in {MUTABLE}; do diff -rq $it saved/$it || exit; done");
        self.sandbox.run(&script).succeeded
    }

    pub(super) fn state_path(&self) -> PathBuf {
        match self.server {
            Some(_) => self.sandbox.backend().join("state"),
            None => self.sandbox.checkout.join("terraform.tfstate"),
        }
    }

    /// The bytes in the backend.
    pub(super) fn stored(&self) -> Vec<u8> {
        if let Some(server) = &self.server {
            // The server handles one request at a time, so this waits for a write in progress.
            let mut stream = TcpStream::connect(("127.0.0.1", server.port)).expect("connect");
            stream
                .write_all(b"GET /none HTTP/1.0\r\n\r\n")
                .expect("send a request");
            stream
                .read_to_end(&mut Vec::new())
                .expect("read the response");
        }
        fs::read(self.state_path()).unwrap_or_default()
    }

    /// Decrypts the stored state without keyhost. Returns `None` if it is unreadable.
    pub(super) fn decrypt(&mut self) -> Option<(Encryption, Value)> {
        let stored = self.stored();
        let document: Value = serde_json::from_slice(&stored).ok()?;
        if document.get("encrypted_data").is_none() {
            return Some((Encryption::None, document));
        }
        if let Some(state) = Envelope::parse(&stored)
            .payload()
            .strip_prefix(METHOD_PREFIX)
        {
            return Some((Encryption::Method, serde_json::from_slice(state).ok()?));
        }
        let key_file = self.oracle.read_key_file(&self.read("keyhost.team"));
        let (decrypted, generation) = self.oracle.read_state(&stored);
        let encryption = match generation {
            None => Encryption::Age,
            Some(id) if key_file.generations.get(&id)? == "current" => {
                Encryption::CurrentGeneration
            }
            Some(_) => Encryption::EarlierGeneration,
        };
        decrypted
            .readers
            .contains(OPERATOR)
            .then_some((encryption, decrypted.state))
    }

    pub(super) fn report(&mut self, name: &str, failure: Failure) -> String {
        let example = Counterexample::<()> {
            stages: Vec::new(),
            failure,
            transcript: Box::new(std::mem::take(&mut self.transcript)),
        };
        example.report(&[name.to_owned()])
    }
}

fn start_server(sandbox: &Sandbox) -> Server {
    let script = repository().join("host/test-support/http_backend.py");
    let [script, states] = [script, sandbox.backend()].map(|path| path.display().to_string());
    // The server logs every request.
    let quietly = "exec python3 \"$@\" 2>/dev/null";
    Server::start("sh", |port, _| {
        ["-c", quietly, "sh", &script, port, &states]
            .map(String::from)
            .into()
    })
}
