//! Which writes keyhost refuses, given its doubts and what the state shows.

use std::sync::{Arc, Mutex};

use keyhost_secrets::message::Message;

use super::{Obstacle, StoredMetadata, check_unconfirmed, lock};
use crate::keys::callbacks::Callbacks;
use crate::opentofu::server::doubts::tests::Verdict::{
    self, Allowed, Refused, RefusedIfStrict, Warned,
};
use crate::opentofu::server::doubts::tests::{OPAQUE, PBKDF2, Setup};

/// The inputs, the `tofu` command and `strict`. Then whether the write is refused if the state has
/// another key, and if the write would change its readers.
#[rustfmt::skip]
const UNCONFIRMED: [(&str, &str, bool, [bool; 2]); 10] = [
    ("", "apply", true, [false, false]),
    ("", "apply -var env=prod", false, [true, true]),
    ("tfvars=prod", "apply", false, [true, true]),
    ("TF_VAR_env=prod", "apply -var-file=/dev/stdin", false, [true, true]),
    ("", "taint a.b", false, [false, true]),
    ("", "state rm a.b", false, [false, true]),
    ("", "apply saved.tfplan", false, [false, false]),
    ("TF_VAR_env=prod", "taint a.b", true, [false, false]),
    ("KEYHOST_VAR_env=prod", "taint a.b", false, [false, false]),
    ("KEYHOST_VAR_env=prod", "taint a.b", true, [false, true]),
];

#[test]
fn a_state_that_does_not_confirm_a_doubtful_key_is_not_written() {
    for (inputs, line, is_strict, expected) in UNCONFIRMED {
        let setup = Setup::new(PBKDF2, inputs, is_strict);
        let command = setup.command(line);
        let doubts = setup.doubts(Some(&command));

        let obstacles = [
            Obstacle::Unconfirmed(Message::new("another key")),
            Obstacle::Changes(Message::new("other readers")),
        ];
        let refused = obstacles.map(|obstacle| {
            check_unconfirmed(setup.module(), &command, &doubts, obstacle).is_err()
        });
        assert_eq!(
            refused, expected,
            "{inputs} tofu {line}, strict = {is_strict}"
        );
    }
}

/// What a command of keyhost does to a state file.
#[derive(Clone, Copy, Debug)]
enum Rewrite {
    FirstKey,
    SameKey,
    OtherContext,
}

/// The provider, the inputs, the variables that are not from `var_files`, the rewrite and the verdict.
#[rustfmt::skip]
const FILES: [(&str, &str, &[&str], Rewrite, Verdict); 13] = [
    (PBKDF2, "", &["env"], Rewrite::SameKey, Allowed),
    (PBKDF2, "", &["env"], Rewrite::FirstKey, RefusedIfStrict),
    (PBKDF2, "TF_VAR_env=prod", &["env"], Rewrite::OtherContext, RefusedIfStrict),
    (PBKDF2, "KEYHOST_VAR_env=prod", &[], Rewrite::FirstKey, Allowed),
    (PBKDF2, "tfvars=prod", &["env"], Rewrite::SameKey, Warned),
    (PBKDF2, "tfvars=prod", &["env"], Rewrite::FirstKey, Refused),
    (PBKDF2, "TF_CLI_ARGS_plan=-var=env=prod", &["env"], Rewrite::OtherContext, Refused),
    (OPAQUE, "", &["env"], Rewrite::SameKey, RefusedIfStrict),
    (OPAQUE, "", &["env"], Rewrite::FirstKey, RefusedIfStrict),
    (OPAQUE, "TF_CLI_ARGS=-var=env=prod", &["env"], Rewrite::SameKey, RefusedIfStrict),
    (OPAQUE, "KEYHOST_VAR_env=prod", &["env"], Rewrite::SameKey, Warned),
    (OPAQUE, "TF_VAR_env=prod", &["env"], Rewrite::SameKey, Warned),
    (OPAQUE, "KEYHOST_VAR_env=prod", &[], Rewrite::SameKey, Allowed),
];

#[derive(Default)]
struct WarningCount(Mutex<usize>);

impl Callbacks for WarningCount {
    fn warn(&self, _: &str) {
        *lock(&self.0) += 1;
    }
}

#[test]
fn a_variable_never_silently_gives_a_file_another_key() {
    let [dev, prod] = ["dev", "prod"].map(|context| {
        let entry = format!(r#"{{"associated_data":"{context}"}}"#);
        StoredMetadata::from([("key_provider.openbao.main".to_owned(), entry)])
    });

    for (provider, inputs, variables, rewrite, expected) in FILES {
        let metadata = match rewrite {
            Rewrite::FirstKey => None,
            Rewrite::SameKey => Some((&prod, &prod)),
            Rewrite::OtherContext => Some((&prod, &dev)),
        };

        let verdict = Verdict::of(|is_strict| {
            let setup = Setup::new(provider, inputs, is_strict);
            let warnings = Arc::new(WarningCount::default());
            let providers = setup.providers().with_callbacks(warnings.clone());
            providers.check_file(setup.module(), setup.doubts(None), variables, metadata)?;
            Ok(*lock(&warnings.0))
        });
        assert_eq!(verdict, expected, "{inputs} {rewrite:?}, with {provider}");
    }
}
