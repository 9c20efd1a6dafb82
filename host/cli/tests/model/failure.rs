//! The ways in which keyhost can differ from the model.

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Violation {
    /// The first invariant, or a `rekey` that missed a state.
    WrongReaders,
    /// The second invariant: exit code 0 despite a stale state or an unknown directory.
    FalsePass,
    /// The second invariant: a state or directory is missing from the report, or described wrongly.
    WrongReport,
    /// The third invariant.
    Unreadable,
    UnexpectedFailure,
    MissingRefusal,
    /// A command changed something that it must leave alone.
    SideEffect,
}

#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) violation: Violation,
    pub(crate) message: String,
}

pub(crate) type Checked = Result<(), Failure>;

/// Returns a [`Failure`] unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $violation:ident, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err($crate::failure::Failure {
                violation: $crate::failure::Violation::$violation,
                message: format!($($message)+),
            });
        }
    };
}

pub(crate) use ensure;
