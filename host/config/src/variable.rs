//! A declared variable.

use hcl::Value;

use super::secret_source::SecretSource;
use super::source::Span;
use super::variable_type::Type;

/// A declared variable.
pub(super) struct Variable {
    /// `None` where the block declares none: a value from outside is a text.
    pub(super) kind: Option<Type>,
    pub(super) value: Option<Value>,
    /// Whether null takes the place of the default.
    pub(super) is_nullable: bool,
    /// What gives it a value when something refers to it, and nobody else did. The place
    /// is for errors.
    pub(super) source: Option<(SecretSource, Span)>,
    pub(super) is_sensitive: bool,
    /// Why its default does not apply, followed by a `help:` line.
    pub(super) withheld: Option<String>,
}

impl Variable {
    /// Sets the value, in the declared type.
    pub(super) fn set(&mut self, name: &str, value: Value) -> Result<(), String> {
        if self.is_nullable || !value.is_null() {
            self.value = Some(fitting(self.kind.as_ref(), name, value)?);
        }
        Ok(())
    }

    pub(super) fn has_value(&self) -> bool {
        self.value.is_some() || self.source.is_some()
    }
}

/// The value of a variable in the type that it declares.
pub(super) fn fitting(kind: Option<&Type>, name: &str, value: Value) -> Result<Value, String> {
    match kind {
        None => Ok(value),
        Some(kind) => {
            let fitting = kind.fit(value);
            fitting.map_err(|wanted| format!("the variable {name} must be {wanted}"))
        }
    }
}
