//! The problems that checks report.

use keyhost_policy::limits::Limit;
use serde::Serialize;

use crate::untrusted::{MAXIMUM_TEXT_LENGTH, shown, truncate};

/// A problem that a check found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The name of the case, the input, or a generated block as HCL on several lines.
    pub case: String,
    /// The expected result.
    pub expected: String,
    /// The actual result.
    pub actual: String,
}

impl Finding {
    /// The strings come from an untrusted component or case file, and are made safe to print.
    pub(crate) fn new(
        case: impl Into<String>,
        expected: impl Into<String>,
        actual: impl Into<String>,
    ) -> Self {
        Self {
            case: shown(&case.into()),
            expected: shown(&expected.into()),
            actual: shown(&actual.into()),
        }
    }

    /// A finding about a block. `hcl` has several lines, and must already be safe to print.
    pub(crate) fn of_block(hcl: &str, expected: &str, actual: impl Into<String>) -> Self {
        Self {
            case: truncate(hcl, 4 * MAXIMUM_TEXT_LENGTH),
            ..Self::new("", expected, actual)
        }
    }
}

/// How to test with a higher limit. A file that is named by its path has no block in which to raise it.
pub(crate) fn limit_advice(limit: Limit) -> String {
    let name = limit.name();
    match limit {
        Limit::Fuel | Limit::Memory => format!(
            "if this is expected, pass `--{name}` to `keyhost compliance`; operators must then set `limits {{ {name} = … }}`"
        ),
        _ => format!(
            "if this is expected, set `limits {{ {name} = … }}` in a `component` block, and pass its type to `keyhost compliance`"
        ),
    }
}
