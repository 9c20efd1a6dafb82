//! Wraps the HCL parser in a timeout.

use std::str::FromStr;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use keyhost_secrets::message::{Message, message};

/// The parser's message for an incomplete expression, which it reports at the expression's start.
const UNEXPECTED: &str = "unexpected token";

/// The timeout applies only to input that is nested at least this deeply. On invalid input, each
/// level can double the parsing time.
const TIMEOUT_DEPTH: usize = 10;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A syntax error, with its one-based line and column, and its offset in bytes.
pub(crate) struct ParseError {
    pub(crate) message: Message,
    pub(crate) line: usize,
    pub(crate) column: usize,
    pub(crate) offset: usize,
}

/// Parses a body, an expression or a template.
pub(crate) fn parse<T>(text: &str) -> Result<T, ParseError>
where
    T: FromStr<Err = hcl_edit::parser::Error> + Send + 'static,
{
    if depth(text) < TIMEOUT_DEPTH {
        return text.parse().map_err(ParseError::new);
    }

    let (sender, receiver) = mpsc::channel();
    let owned = text.to_owned();
    // The parser cannot be cancelled, so the thread may outlive this call.
    let started = thread::Builder::new().spawn(move || sender.send(owned.parse::<T>()));
    if started.is_ok()
        && let Ok(parsed) = receiver.recv_timeout(TIMEOUT)
    {
        return parsed.map_err(ParseError::new);
    }

    Err(ParseError {
        message: message!(
            "parsing timed out",
            help = "look for an unclosed bracket, or reduce the nesting"
        ),
        line: 1,
        column: 1,
        offset: 0,
    })
}

/// The maximum nesting depth of brackets, counting those in strings and comments.
fn depth(text: &str) -> usize {
    let mut depth = 0_usize;
    let mut deepest = 0;
    for byte in text.bytes() {
        match byte {
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}

impl ParseError {
    fn new(error: hcl_edit::parser::Error) -> Self {
        let message = match error.message() {
            UNEXPECTED => "incomplete or unexpected syntax",
            message => message,
        };

        Self {
            message: Message::new(message),
            line: error.location().line(),
            column: error.location().column(),
            offset: error.location().offset(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use hcl_edit::expr::Expression;
    use hcl_edit::structure::Body;
    use hcl_edit::template::Template;

    fn error_message<T>(text: &str) -> String
    where
        T: FromStr<Err = hcl_edit::parser::Error> + Send + 'static,
    {
        let error = parse::<T>(text).err().expect(text);
        error.message.to_string()
    }

    #[test]
    fn unclosed_brackets_fail_without_hanging() {
        let body = format!("a = {}", "x * { y. e * ".repeat(40));
        assert!(error_message::<Body>(&body).contains("unclosed bracket"));
        let template = format!("${{{}", "x * { y. e * ".repeat(40));
        assert!(error_message::<Template>(&template).contains("unclosed bracket"));
        assert!(error_message::<Expression>("{ a = 1").contains("incomplete"));
    }

    #[test]
    fn deeply_nested_valid_input_is_parsed() {
        let text = format!("{}1{}", "[".repeat(60), "]".repeat(60));
        assert!(parse::<Expression>(&text).is_ok());
    }
}
