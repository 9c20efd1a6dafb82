//! A declared variable.

use keyhost_secrets::message::Message;

use super::functions::json;
use super::language::limit;
use super::language::value::Value;
use super::origin::Origin;
use super::secret_source::SecretSource;
use super::source::{ConfigError, Span};
use super::variable_type::Type;

/// A declared variable.
#[derive(Clone)]
pub(super) struct Variable {
    /// The declared type. Without one, a value from the environment or `-var` is a string.
    pub(super) kind: Option<Type>,
    pub(super) value: Option<Value>,
    pub(super) origin: Origin,
    pub(super) default: Option<Value>,
    /// Whether a null value overrides the default.
    pub(super) is_nullable: bool,
    /// The source that is read on first reference, unless an input set the value. The span is for
    /// errors.
    pub(super) source: Option<(SecretSource, Span)>,
    /// Whether the declaration refers to the workspace, for example in its `file`.
    pub(super) depends_on_workspace: bool,
    pub(super) is_sensitive: bool,
    /// If the variable's default must not be used, the reason.
    pub(super) withheld: Option<Message>,
    /// Whether a module file declares the variable, so that it may have nothing to do with keys.
    pub(super) is_in_module: bool,
    /// The first error in the type or a value of such a variable. It counts only if the variable is
    /// used.
    pub(super) fault: Option<ConfigError>,
}

impl Variable {
    /// Sets the value, converted to the declared type. Null is ignored unless the variable is
    /// nullable.
    pub(super) fn set(&mut self, name: &str, value: Value, origin: Origin) -> Result<(), String> {
        self.origin = origin;
        if self.is_nullable || !value.is_null() {
            self.value = Some(coerce_to_type(self.kind.as_ref(), name, value)?);
        }
        Ok(())
    }

    /// Sets the value that another process passed on as JSON, which has lost its type.
    pub(super) fn restore(&mut self, name: &str, passed: &serde_json::Value) {
        let default = self
            .value
            .as_ref()
            .and_then(|it| serde_json::to_value(it.plain(false)).ok());
        if default.as_ref() != Some(passed) {
            let (value, _) = limit::within(limit::BUDGET, || json::decode(&passed.to_string(), 0));
            // The output of a `command` or `file` is a string, whatever the declared type is.
            let kind = self
                .kind
                .as_ref()
                .filter(|_| self.source.is_none() || !passed.is_string());
            self.value = value
                .ok()
                .and_then(|it| coerce_to_type(kind, name, it).ok());
        }
    }

    /// Keeps an error as the variable's `fault` if it can wait, and otherwise returns it.
    pub(super) fn defer(&mut self, result: Result<(), ConfigError>) -> Result<(), ConfigError> {
        match result {
            Err(error) if self.is_in_module && self.source.is_none() => {
                self.fault.get_or_insert(error);
                self.value = None;
                Ok(())
            }
            result => result,
        }
    }

    pub(super) fn has_value(&self) -> bool {
        self.value.is_some() || self.source.is_some()
    }
}

/// Converts a variable's value to its declared type.
pub(super) fn coerce_to_type(
    kind: Option<&Type>,
    name: &str,
    value: Value,
) -> Result<Value, String> {
    match kind {
        None => Ok(value),
        Some(kind) => kind
            .apply(&value)
            .map_err(|problem| format!("the variable {name} {problem}")),
    }
}
