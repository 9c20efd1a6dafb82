//! A placeholder for an expression that keyhost cannot parse. Only evaluating it is an error, so a
//! module stays readable as long as keyhost does not need the expression.

use hcl_edit::Ident;
use hcl_edit::expr::{Expression, FuncCall};
use keyhost_secrets::message::Message;

use super::document;
use crate::source::Span;

/// The space keeps a configuration from calling this function.
const NAME: &str = "unreadable expression";

/// A placeholder that fails with `message` at `span`.
pub(super) fn placeholder(span: Span, message: &Message) -> document::Expression {
    let mut arguments = vec![message.clone().without_help().to_string()];
    arguments.extend_from_slice(message.advice());
    let call = FuncCall::new(Ident::new_unchecked(NAME), arguments.into_iter().collect());
    document::Expression {
        expression: call.into(),
        span,
        from_json: false,
    }
}

/// The message, if the call is a placeholder.
pub(crate) fn message(call: &FuncCall) -> Option<Message> {
    if call.name.name.as_str() != NAME {
        return None;
    }

    let mut arguments = call.args.iter().filter_map(Expression::as_str);
    let text = arguments.next()?;
    Some(arguments.fold(Message::new(text), Message::help))
}
