//! The suite for CI jobs that create a state while the team replaces its secret.
//!
//! The team removes Bob, or changes its passphrase, on the default branch, and may then revert the
//! removal. The branch `main` stays behind if the default branch is `develop`, and so does `feature` in
//! any case. Jobs run on either, with each kind of clone and either passphrase. The suite checks that:
//!
//! 16. After the replacement, no job gives a new state the earlier secret, whatever its clone has.
//! 17. A job with the present key file or passphrase, and one from before the replacement, succeeds.

mod world;

use proptest::collection::vec;
use proptest::prelude::any;
use proptest::sample::select;
use proptest::strategy::{BoxedStrategy, Strategy};

use crate::refusal::Cause;
use crate::rules::Rule;
use crate::runner::{Situations, Suite};

pub(crate) const REUSED_RUNNER: &str = "a reused runner has the default branch from before";
pub(crate) const OTHER_NAME: &str = "a job has only `main`, which is not the default branch";
pub(crate) const REVERTED: &str = "the default branch has reverted the removal";
pub(crate) const OLD_PASSPHRASE: &str = "an up-to-date job has the earlier passphrase";
pub(crate) const OLD_CHECK: &str = "an old branch has the earlier passphrase, and its check";

pub(crate) const JOBS: Suite<Case, Action, Action> = Suite {
    name: "job",
    cases,
    plan,
    action: |action| action,
    situations,
    perform: world::run,
    describe: |actions| vec![format!("{:?}", actions[0])],
};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Key {
    Team,
    Passphrase,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Repository {
    key: Key,
    default_branch: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Checkout {
    /// A new clone with one commit.
    Shallow,
    /// The directory of earlier jobs, into which only the job's own branch is fetched.
    Reused,
    /// A new clone with the whole history.
    Full,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Job {
    checkout: Checkout,
    /// Whether it runs on the branch that stays behind, and not on the default one.
    is_behind: bool,
    /// Whether it has the passphrase that the team changes to.
    has_second_passphrase: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Case {
    repository: Repository,
    before: Vec<Job>,
    after: Vec<Job>,
    /// The jobs after a revert, if there are any and the key is a team's.
    after_revert: Vec<Job>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Action {
    Create(Repository),
    /// Removes Bob and retires his generation, or changes the passphrase.
    Replace,
    Revert,
    Run(Job, Option<Refusal>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Refusal {
    OldBranch,
    Reverted,
    OwnCheck,
    DefaultBranchCheck,
}

impl Cause for Refusal {
    fn phrases(self) -> &'static [&'static str] {
        match self {
            Self::OldBranch => &["the remote's default branch has removed bob"],
            Self::Reverted => &["which an earlier commit has retired"],
            Self::OwnCheck => &["the passphrase does not match keyhost.check"],
            Self::DefaultBranchCheck => &["the keyhost.check of the remote's default branch"],
        }
    }

    fn rule(self) -> Option<Rule> {
        Some(match self {
            Self::OwnCheck => Rule::SureOfKey,
            _ => Rule::CurrentCheckout,
        })
    }
}

fn cases() -> BoxedStrategy<Case> {
    let keys = select(&[Key::Team, Key::Passphrase][..]);
    let repository =
        (keys, select(&["main", "develop"][..])).prop_map(|(key, default_branch)| Repository {
            key,
            default_branch,
        });

    let jobs = |count| {
        let checkout = select(&[Checkout::Shallow, Checkout::Reused, Checkout::Full][..]);
        let job =
            (checkout, any::<(bool, bool)>()).prop_map(|(checkout, (is_behind, second))| Job {
                checkout,
                is_behind,
                has_second_passphrase: second,
            });
        vec(job, count)
    };
    (repository, jobs(0..2), jobs(2..5), jobs(0..3))
        .prop_map(|(repository, before, after, after_revert)| Case {
            repository,
            before,
            after,
            after_revert,
        })
        .boxed()
}

fn plan(case: &Case) -> Vec<Action> {
    let key = case.repository.key;
    let mut actions = vec![Action::Create(case.repository)];
    for job in &case.before {
        let is_mistaken = key == Key::Passphrase && job.has_second_passphrase;
        actions.push(Action::Run(*job, is_mistaken.then_some(Refusal::OwnCheck)));
    }

    actions.push(Action::Replace);
    for job in &case.after {
        actions.push(Action::Run(*job, refusal_after_replacement(key, *job)));
    }

    if key == Key::Team && !case.after_revert.is_empty() {
        actions.push(Action::Revert);
        for job in &case.after_revert {
            // Only the history shows a revert, and the threat model says so.
            let checkout = Checkout::Full;
            actions.push(Action::Run(
                Job { checkout, ..*job },
                Some(Refusal::Reverted),
            ));
        }
    }
    actions
}

fn refusal_after_replacement(key: Key, job: Job) -> Option<Refusal> {
    match (key, job.is_behind, job.has_second_passphrase) {
        (Key::Team, false, _) | (Key::Passphrase, false, true) => None,
        (Key::Team, true, _) => Some(Refusal::OldBranch),
        (Key::Passphrase, true, false) => Some(Refusal::DefaultBranchCheck),
        (Key::Passphrase, true, true) | (Key::Passphrase, false, false) => Some(Refusal::OwnCheck),
    }
}

fn situations(actions: &[Action]) -> Situations {
    let mut found = Situations::new();
    let is_develop = matches!(actions[0], Action::Create(it) if it.default_branch == "develop");
    let replaced = actions.iter().skip_while(|it| **it != Action::Replace);

    for action in replaced {
        let Action::Run(job, Some(refusal)) = *action else {
            continue;
        };
        found.extend(refusal.rule().map(Rule::situation));
        found.extend(match (refusal, job.checkout) {
            (Refusal::OldBranch, Checkout::Reused) => Some(REUSED_RUNNER),
            (Refusal::OldBranch, Checkout::Shallow) if is_develop => Some(OTHER_NAME),
            (Refusal::Reverted, _) => Some(REVERTED),
            (Refusal::OwnCheck, _) if !job.is_behind => Some(OLD_PASSPHRASE),
            (Refusal::DefaultBranchCheck, _) => Some(OLD_CHECK),
            _ => None,
        });
    }
    found
}
