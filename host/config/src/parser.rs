//! The parser of HCL, which never takes long.

use std::str::FromStr;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

/// What the parser says of an incomplete expression, at its start.
const UNEXPECTED: &str = "unexpected token";

/// How deep brackets have to be nested for the bound to matter: where a text is not valid, each
/// level can take the parser twice as long.
const DEEP: usize = 10;

/// The longest that a text may take.
const BOUND: Duration = Duration::from_secs(5);

/// Why a text is not valid, and where, from 1.
pub(super) struct ParseError {
    pub(super) message: String,
    pub(super) line: usize,
    pub(super) column: usize,
}

/// Reads a body, an expression or a template.
pub(super) fn parse<T>(text: &str) -> Result<T, ParseError>
where
    T: FromStr<Err = hcl_edit::parser::Error> + Send + 'static,
{
    if depth(text) < DEEP {
        return text.parse().map_err(ParseError::new);
    }
    let (sender, parsed) = mpsc::channel();
    let owned = text.to_owned();
    // Nothing stops the parser: the thread may outlive the answer.
    let started = thread::Builder::new().spawn(move || sender.send(owned.parse::<T>()));
    let parsed = started.ok().and_then(|_| parsed.recv_timeout(BOUND).ok());
    parsed.map_or_else(
        || {
            Err(ParseError {
                message: "parsing timed out\n\
                     help: look for an unclosed bracket, or reduce the nesting"
                    .to_owned(),
                line: 1,
                column: 1,
            })
        },
        |parsed| parsed.map_err(ParseError::new),
    )
}

/// How deep brackets are nested at most, with those in texts and comments.
fn depth(text: &str) -> usize {
    let mut depth = 0_usize;
    let depths = text.bytes().map(|byte| {
        match byte {
            b'(' | b'[' | b'{' => depth += 1,
            b')' | b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        depth
    });
    depths.max().unwrap_or_default()
}

impl ParseError {
    fn new(error: hcl_edit::parser::Error) -> Self {
        let message = match error.message() {
            UNEXPECTED => "incomplete or unexpected syntax",
            message => message,
        };
        Self {
            message: message.to_owned(),
            line: error.location().line(),
            column: error.location().column(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use hcl_edit::expr::Expression;
    use hcl_edit::structure::Body;
    use hcl_edit::template::Template;

    fn refused<T>(text: &str) -> String
    where
        T: FromStr<Err = hcl_edit::parser::Error> + Send + 'static,
    {
        let error = parse::<T>(text).err().expect(text);
        error.message
    }

    #[test]
    fn what_is_not_closed_is_refused_soon() {
        let body = format!("a = {}", "x * { y. e * ".repeat(40));
        assert!(refused::<Body>(&body).contains("unclosed bracket"));
        let template = format!("${{{}", "x * { y. e * ".repeat(40));
        assert!(refused::<Template>(&template).contains("unclosed bracket"));
        assert!(refused::<Expression>("{ a = 1").contains("incomplete"));
    }

    #[test]
    fn what_is_deep_and_closed_is_read() {
        let text = format!("{}1{}", "[".repeat(60), "]".repeat(60));
        assert!(parse::<Expression>(&text).is_ok());
    }
}
