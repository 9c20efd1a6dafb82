//! Which rewrites keyhost refuses, given its doubts and what the state shows.

use super::{Action, Comparison, Coverage, Rewrite, UsualApply, collect, judge_without_plan};
use crate::rules::key_check::proof::Proof;
use crate::rules::key_check::verdict::tests::Verdict::{Allowed, Refused};
use crate::rules::key_check::verdict::tests::{OPAQUE, PBKDF2, Setup, Verdict};
use Change::{FirstKey, OtherContext, SameKey};

/// What a command of keyhost does to a state file.
#[derive(Clone, Copy, Debug)]
enum Change {
    FirstKey,
    SameKey,
    OtherContext,
}

/// The provider, the inputs and the change. Then the verdicts for one file, and for one of several.
#[rustfmt::skip]
const FILES: [(&str, &str, Change, [Verdict; 2]); 14] = [
    (PBKDF2, "", SameKey, [Allowed, Allowed]),
    (PBKDF2, "tfvars=prod", SameKey, [Allowed, Allowed]),
    (PBKDF2, "TF_CLI_ARGS_plan=-var=env=prod", SameKey, [Allowed, Allowed]),
    (PBKDF2, "", FirstKey, [Refused, Refused]),
    (PBKDF2, "TF_VAR_env=prod", FirstKey, [Refused, Refused]),
    (PBKDF2, "KEYHOST_VAR_env=prod", FirstKey, [Refused, Refused]),
    (PBKDF2, "TF_VAR_env=prod", OtherContext, [Refused, Refused]),
    (PBKDF2, "--var=prod", FirstKey, [Allowed, Refused]),
    (PBKDF2, "--var=prod tfvars=dev", OtherContext, [Allowed, Refused]),
    (PBKDF2, "--var=prod TF_VAR_env=dev", FirstKey, [Refused, Refused]),
    (OPAQUE, "", SameKey, [Refused, Refused]),
    (OPAQUE, "TF_VAR_env=prod", SameKey, [Refused, Refused]),
    (OPAQUE, "--var=prod", SameKey, [Allowed, Refused]),
    (OPAQUE, "--var=prod TF_CLI_ARGS=-var=env=dev", SameKey, [Refused, Refused]),
];

#[test]
fn a_variable_gives_a_file_another_key_only_if_it_is_passed_for_that_file() {
    for (provider, inputs, change, expected) in FILES {
        let setup = Setup::new(provider, inputs);
        let providers = setup.providers();
        let comparison = Comparison::within(&providers, &setup.environment);
        let apply = UsualApply::new(comparison, setup.module());
        let proof = match change {
            FirstKey => Proof::Unconfirmed,
            SameKey => Proof::for_write(&providers, &[]),
            OtherContext => Proof::OtherReaders,
        };

        let verdicts = [false, true].map(|has_other_locations| {
            let rewrite = Rewrite {
                variables: &["env"],
                coverage: Coverage {
                    has_other_locations,
                    has_other_workspaces: false,
                },
                workspace: None,
            };
            let doubts = collect(&apply, setup.module(), &rewrite, false);
            Verdict::of(&judge_without_plan(&doubts, Action::Rewrites, proof))
        });
        assert_eq!(verdicts, expected, "{inputs} {change:?}, with {provider}");
    }
}
