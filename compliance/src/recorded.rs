//! The results that several checks of a component share, because they are costly to get.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use keyhost_sandbox::observer::Outage;

use crate::finding::Finding;
use crate::generator::Exploration;
use crate::service::Traffic;
use crate::skip::Skip;
use crate::subject::{Ephemeral, Failure, Lease, Opened, Settings};

/// The first check that needs a field fills it in. An error is the reason for skipping those checks.
#[derive(Default)]
pub(crate) struct Recorded {
    pub(crate) exploration: OnceLock<Exploration>,
    pub(crate) changes: OnceLock<Changes>,
    pub(crate) hostile_inputs: OnceLock<Result<Vec<HostileResult>, Skip>>,
    /// The first are those of the main block.
    pub(crate) leases: OnceLock<Result<Vec<Leases>, Skip>>,
    pub(crate) variations: OnceLock<Variations>,
    /// Whether `generated/effect` found a required attribute that no block uses.
    pub(crate) ignores_required_attribute: AtomicBool,
}

/// What the examples of a helper or lease show when their responses are varied.
#[derive(Default)]
pub(crate) struct Variations {
    pub(crate) in_results: Leaks,
    pub(crate) in_log: Leaks,
    /// The leases that a failed `open` did not revoke.
    pub(crate) abandoned: Vec<Finding>,
    /// The calls that trapped during an outage.
    pub(crate) traps: Vec<Finding>,
    /// The first outage that a call did not report, by the line of an example with its own block.
    pub(crate) hidden_outages: BTreeMap<usize, String>,
    /// The [`REJECTIONS`](crate::interruption::REJECTIONS) that `close` or `get` did not report.
    pub(crate) hidden_rejections: Vec<Outage>,
    pub(crate) count: usize,
    /// Whether an example of the main block has run with every variation.
    pub(crate) covers_main_block: bool,
    /// Whether the budget left out some variations.
    pub(crate) is_partial: bool,
}

#[derive(Default)]
pub(crate) struct Leaks {
    /// The first finding for each error, log or output.
    pub(crate) findings: BTreeMap<String, Finding>,
    pub(crate) notes: BTreeSet<String>,
    /// Whether a secret was found that may be a word of a constant message.
    pub(crate) has_unclear_match: bool,
}

/// What happens to existing data when attributes change.
#[derive(Default)]
pub(crate) struct Changes {
    /// The attributes whose cost, hash or length is not taken from the metadata, with an example.
    pub(crate) lost: BTreeMap<String, Finding>,
    /// The other attributes that make data unreadable, with an example.
    pub(crate) selecting: BTreeMap<String, Finding>,
    /// The attributes that change a request, but perhaps not its key, with an example.
    pub(crate) rerouting: BTreeMap<String, Finding>,
    /// The other attributes that make data unreadable with the mock's responses, with an example.
    pub(crate) selecting_with_mock: BTreeMap<String, Finding>,
    /// The attributes of which the mock accepts other values, and whether they all read the same key.
    pub(crate) accepted_by_mock: BTreeMap<String, bool>,
    /// The attributes that change a new key with the mock's responses.
    pub(crate) effective_with_mock: BTreeSet<String>,
    /// The attributes that were changed in every planned way.
    pub(crate) tested: BTreeSet<String>,
    /// The attributes for which the budget left out some changes.
    pub(crate) unfinished: BTreeSet<String>,
    pub(crate) count: usize,
}

impl Changes {
    pub(crate) fn affects_reading(&self, name: &str) -> bool {
        self.lost.contains_key(name)
            || self.selecting.contains_key(name)
            || self.rerouting.contains_key(name)
            || self.selecting_with_mock.contains_key(name)
    }

    /// Whether the mock accepts another value of the attribute, and each such value reads the same key.
    pub(crate) fn keeps_key_with_mock(&self, name: &str) -> bool {
        self.accepted_by_mock.get(name) == Some(&true) && !self.unfinished.contains(name)
    }

    /// The attributes whose change was seen to make existing data unreadable.
    pub(crate) fn unreadable_after(&self) -> impl Iterator<Item = &String> {
        self.selecting
            .keys()
            .chain(self.selecting_with_mock.keys())
            .chain(self.lost.keys())
    }
}

/// What the component made of hostile metadata.
pub(crate) struct HostileResult {
    /// The first characters of the metadata, escaped for display.
    pub(crate) input: String,
    /// `Ok` if it returned a key, or rejected the metadata.
    pub(crate) result: Result<(), Failure>,
}

/// The leases of one block.
pub(crate) struct Leases {
    /// Tells the block from the main one in findings, and is empty for that one.
    pub(crate) suffix: String,
    pub(crate) settings: Settings,
    pub(crate) origin: BlockOrigin,
    /// The first has no renewal.
    pub(crate) cycles: Vec<Cycle>,
    /// Why a lease could not be opened.
    pub(crate) failure: Option<Failure>,
}

/// The part of the case file that a block comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockOrigin {
    /// `[ephemeral]`, or a valid case.
    Case,
    /// An example, which brings its own responses. A mock need not support its block.
    Example,
}

/// The life of one lease.
pub(crate) struct Cycle {
    pub(crate) sequence: Sequence,
    pub(crate) opened: Opened,
    pub(crate) opening: Traffic,
    pub(crate) is_remote: bool,
    /// The results of `open` and of each renewal.
    pub(crate) terms: Vec<Term>,
    pub(crate) renewed: Result<(), Failure>,
    pub(crate) closed: Result<(), Failure>,
    /// The requests of `close`, if it started any.
    pub(crate) revocation: Option<String>,
    /// How many requests `close` sent.
    pub(crate) closing_requests: usize,
    pub(crate) records_left: usize,
    /// The result of a renewal after `close`, unless it was refused.
    pub(crate) revived: Option<Result<Lease, Failure>>,
    pub(crate) closed_again: Result<(), Failure>,
}

/// What happens between `open` and `close`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sequence {
    NoRenewal,
    TwoRenewals,
    /// The result of a renewal is lost, so `close` gets the private state from `open`.
    LostRenewal,
}

/// The times that a call returned.
#[derive(Clone, Copy)]
pub(crate) struct Term {
    pub(crate) now: u64,
    pub(crate) renew_at: Option<u64>,
    pub(crate) ends_at: Option<u64>,
}

impl Term {
    /// `lease` is the result of the resource's last call.
    pub(crate) fn of(resource: &dyn Ephemeral, lease: &Lease) -> Self {
        Self {
            now: resource.now(),
            renew_at: lease.renew_at,
            ends_at: resource.ends_at(),
        }
    }
}
