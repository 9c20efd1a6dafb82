//! Which rewrites keyhost refuses, given its doubts and what the state shows.

use std::sync::Arc;

use parking_lot::Mutex;

use super::StoredMetadata;
use crate::keys::callbacks::Callbacks;
use crate::opentofu::server::key_check::verdict::tests::Verdict::{
    self, Allowed, Refused, RefusedIfStrict, Warned,
};
use crate::opentofu::server::key_check::verdict::tests::{OPAQUE, PBKDF2, Setup};

/// What a command of keyhost does to a state file.
#[derive(Clone, Copy, Debug)]
enum Rewrite {
    FirstKey,
    SameKey,
    OtherContext,
}

/// The provider, the inputs, the variables that are not from `var_files`, the rewrite and the verdict.
#[rustfmt::skip]
const FILES: [(&str, &str, &[&str], Rewrite, Verdict); 16] = [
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
    (OPAQUE, "TF_VAR_env=prod tfvars=prod", &["env"], Rewrite::SameKey, Warned),
    (OPAQUE, "TF_VAR_env=dev tfvars=prod", &["env"], Rewrite::SameKey, RefusedIfStrict),
    (OPAQUE, "KEYHOST_VAR_env=dev tfvars=prod", &["env"], Rewrite::SameKey, RefusedIfStrict),
    (OPAQUE, "KEYHOST_VAR_env=prod", &[], Rewrite::SameKey, Allowed),
];

#[derive(Default)]
struct WarningCount(Mutex<usize>);

impl Callbacks for WarningCount {
    fn warn(&self, _: &str) {
        *self.0.lock() += 1;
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
            let doubts =
                providers.file_doubts(&setup.environment, setup.module(), variables, false);
            providers.check_file(doubts, metadata)?;
            Ok(*warnings.0.lock())
        });
        assert_eq!(verdict, expected, "{inputs} {rewrite:?}, with {provider}");
    }
}
