//! Tests that a check which expects an error accepts only an error that the component returned, not
//! a trap or an exceeded limit.

use std::collections::BTreeMap;

use keyhost_compliance::case::CaseFile;
use keyhost_compliance::check::Outcome;
use keyhost_compliance::runner::{self, Options};
use keyhost_compliance::subject::{
    Change, Decision, Descriptor, Ephemeral, Failure, FailureKind, Keys, Kind, Lease, Opened,
    Provided, Settings, Subject, Syntax,
};

const CASES: &str = "version = 1\n[helper]\nread_only = true\n[ephemeral]\nmaximum_lifetime = 60";

/// A mock component that responds to every token change and lease renewal with the same failure.
#[derive(Clone)]
struct Refusing(Kind, Failure);

impl Subject for Refusing {
    fn kind(&self) -> Kind {
        self.0
    }

    fn imports(&self) -> &[String] {
        &[]
    }

    fn log(&self) -> Vec<String> {
        Vec::new()
    }

    fn describe(&self) -> Result<Descriptor, Failure> {
        Ok(Descriptor {
            id: "a".to_owned(),
            version: "1".to_owned(),
            attributes: 0,
            takes_values: false,
            breach: None,
        })
    }

    fn decode(&self, _: Syntax, _: &str, _: &BTreeMap<String, Keys>) -> Result<Settings, Failure> {
        Ok(Settings::default())
    }

    fn build(&self, _: &Settings) -> Result<(), Failure> {
        Ok(())
    }

    fn decide(&self, _: &Settings, _: Option<&str>) -> Result<Decision, Failure> {
        Err(self.1.clone())
    }

    fn provide(&self, _: &Settings, _: Option<&str>) -> Result<Provided, Failure> {
        Err(self.1.clone())
    }

    fn answer(&self, _: &Settings, _: &str) -> Result<String, Failure> {
        Err(self.1.clone())
    }

    fn allows(&self, _: &Settings, _: &str, _: Change) -> Result<(), Failure> {
        Err(self.1.clone())
    }

    fn ephemeral<'a>(&'a self, _: &Settings, _: bool) -> Result<Box<dyn Ephemeral + 'a>, Failure> {
        Ok(Box::new(self.clone()))
    }
}

impl Ephemeral for Refusing {
    fn open(&self) -> Result<Opened, Failure> {
        Ok(Opened {
            values: serde_json::Map::new(),
            secrets: Vec::new(),
            lease: Lease {
                private: String::new(),
                renew_at: Some(30),
            },
        })
    }

    fn renew(&self, _: &str) -> Result<Lease, Failure> {
        Err(self.1.clone())
    }

    fn close(&self, _: &str) -> Result<(), Failure> {
        Ok(())
    }

    fn records(&self) -> Vec<(String, Vec<u8>)> {
        Vec::new()
    }

    fn now(&self) -> u64 {
        0
    }

    fn set_now(&self, _: u64) {}
}

fn passes(id: &str, plugin: Kind, kind: FailureKind, message: &str) -> bool {
    let file = CaseFile::parse("cases", CASES).expect("cases");
    let checks = runner::select(&[id.to_owned()]).expect(id);
    let message = message.to_owned();
    let subject = Refusing(plugin, Failure { kind, message });
    let judgements = runner::run(&subject, Some(&file.cases), &checks, Options::default());
    matches!(judgements[0].outcome, Outcome::Passed(_))
}

#[test]
fn a_trap_or_an_exceeded_limit_is_not_a_refusal() {
    for (id, plugin) in [
        ("credentials/changes", Kind::CredentialsHelper),
        ("ephemeral/maximum-lifetime", Kind::EphemeralResource),
        ("ephemeral/closed-is-closed", Kind::EphemeralResource),
    ] {
        assert!(passes(id, plugin, FailureKind::Failure, "no"), "{id}");
        assert!(!passes(id, plugin, FailureKind::Trap, "no"), "{id}");
        assert!(!passes(id, plugin, FailureKind::Limit, "no"), "{id}");
    }
}

#[test]
fn a_read_only_helper_must_give_a_reason() {
    let id = "credentials/changes";
    let plugin = Kind::CredentialsHelper;
    assert!(!passes(id, plugin, FailureKind::Failure, " "));
}
