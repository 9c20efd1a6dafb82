//! A placeholder for an expression that keyhost cannot parse. Only evaluating it is an error, so a
//! module stays readable as long as keyhost does not need the expression.

use hcl_edit::Ident;
use hcl_edit::expr::{Expression, FuncCall};

use super::document;
use super::source::Span;

/// The space keeps a configuration from calling this function.
const NAME: &str = "unreadable expression";

/// A placeholder that fails with `message` at `span`.
pub(super) fn placeholder(span: Span, message: &str) -> document::Expression {
    let call = FuncCall::new(Ident::new_unchecked(NAME), [message].into_iter().collect());
    document::Expression {
        expression: call.into(),
        span,
        from_json: false,
    }
}

/// The message, if the call is a placeholder.
pub(super) fn message(call: &FuncCall) -> Option<&str> {
    let argument = call.args.iter().next().and_then(Expression::as_str);
    argument.filter(|_| call.name.name.as_str() == NAME)
}
