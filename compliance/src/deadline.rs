//! The time at which the test of a component is given up.
//!
//! Counts bound the work of each check, so that its verdict is the same on a busy machine. But a
//! component may be slow in each of thousands of calls. Once the deadline has passed, checks stop
//! early, and the runner discards their results. One call may take as long as the whole test, as
//! with a mock that never responds, so no further call starts either.

use std::time::{Duration, Instant};

use crate::subject::{Failure, FailureKind};

#[derive(Clone, Copy)]
pub(crate) struct Deadline {
    started: Instant,
    limit: Duration,
}

impl Deadline {
    pub(crate) fn after(limit: Duration) -> Self {
        Self {
            started: Instant::now(),
            limit,
        }
    }

    pub(crate) fn has_passed(self) -> bool {
        self.started.elapsed() > self.limit
    }

    /// Returns the failure that stands for a call after the deadline.
    pub(crate) fn admit_call(self) -> Result<(), Failure> {
        if !self.has_passed() {
            return Ok(());
        }
        Err(Failure {
            kind: FailureKind::Limit,
            message: "the time limit has ended the test".to_owned(),
            advice: String::new(),
        })
    }
}
