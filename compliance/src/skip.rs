//! Why a check has no result.

/// Why a check stopped early. No string converts to it, so that `?` cannot turn an unrelated error
/// into a skip.
#[derive(Clone, Debug)]
pub(crate) enum Skip {
    /// There is nothing to test, which never fails a component.
    NotApplicable(String),
    /// The check applies, but cannot run. A component fails if that leaves a suite untested.
    Blocked(String),
}

impl Skip {
    pub(crate) fn blocked(reason: impl Into<String>) -> Self {
        Self::Blocked(reason.into())
    }

    pub(crate) fn reason(&self) -> &str {
        match self {
            Self::NotApplicable(reason) | Self::Blocked(reason) => reason,
        }
    }
}
