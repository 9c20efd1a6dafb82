//! Reports tests that cannot run on this machine.

use std::io::{self, Write};

/// Reports a skipped test or check, bypassing the test harness's output capture.
pub fn skipped(reason: &str) {
    let _ = writeln!(io::stderr(), "\nSKIPPED: {reason}");
}
