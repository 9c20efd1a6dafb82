//! Functions with regular expressions.

mod syntax;

use regex_lite::{Captures, Regex};

use super::arguments::strings;
use crate::language::failure::{Result, unsupported};
use crate::language::limit::{STEP, spend};
use crate::language::types::Type;
use crate::language::value::Value;

/// The first match: a string, or the capture groups if the pattern has any.
pub(super) fn regex(arguments: &[Value]) -> Result<Value> {
    let [pattern, text] = strings(arguments)?;
    let search = Search::new(&pattern, &text)?;
    let found = search
        .regex
        .captures(&text)
        .ok_or("the pattern does not match the string")?;
    search.groups(Some(&found))
}

pub(super) fn regexall(arguments: &[Value]) -> Result<Value> {
    let [pattern, text] = strings(arguments)?;
    let search = Search::new(&pattern, &text)?;
    let found = search.matches().map(|found| search.groups(Some(&found?)));
    Ok(Value::list(
        search.groups(None)?.kind(),
        found.collect::<Result<Vec<_>>>()?,
    ))
}

/// Replaces every match. A search string between slashes is a regular expression.
pub(super) fn replace(arguments: &[Value]) -> Result<Value> {
    let [text, old, new] = strings(arguments)?;
    let Some(pattern) = old.strip_prefix('/').and_then(|old| old.strip_suffix('/')) else {
        for _ in text.matches(&old) {
            spend(STEP / 4 + new.len())?;
        }
        return Ok(text.replace(&old, &new).into());
    };

    let mut replaced = String::new();
    let mut end = 0;
    for found in Search::new(pattern, &text)?.matches() {
        let found = found?;
        let range = found.get(0).map_or(end..end, |whole| whole.range());
        replaced += &text[end..range.start];
        expand(&new, &found, &mut replaced)?;
        end = range.end;
    }

    Ok((replaced + &text[end..]).into())
}

/// Appends a replacement, with groups in place of `$name` and `${name}`.
fn expand(mut template: &str, found: &Captures<'_>, output: &mut String) -> Result<()> {
    spend(template.len())?;

    while let Some((before, after)) = template.split_once('$') {
        let (start, close) = after
            .strip_prefix('{')
            .map_or((after, ""), |braced| (braced, "}"));
        let rest = start
            .trim_start_matches(|character: char| character.is_alphanumeric() || character == '_');
        let name = &start[..start.len() - rest.len()];
        let group = match name.parse() {
            Ok(index) if name == "0" || !name.starts_with('0') => found.get(index),
            _ => found.name(name),
        };

        let (text, rest) = match rest.strip_prefix(close) {
            Some(rest) if !name.is_empty() => (group.map_or("", |group| group.as_str()), rest),
            _ => ("$", after.strip_prefix('$').unwrap_or(after)),
        };
        spend(STEP + text.len())?;
        output.push_str(before);
        output.push_str(text);
        template = rest;
    }

    output.push_str(template);
    Ok(())
}

struct Search<'a> {
    regex: Regex,
    drops_group: bool,
    text: &'a str,
    /// The cost of reading one byte.
    rate: usize,
    /// Whether a search may read to the end of the text before it settles for an early match.
    looks_ahead: bool,
}

impl<'a> Search<'a> {
    fn new(pattern: &str, text: &'a str) -> Result<Self> {
        spend(STEP.saturating_mul(STEP + pattern.len()))?;
        let pattern = syntax::translate(pattern)?;
        // The library folds only ASCII letters. Go also matches `s` with a long s.
        if pattern.ignores_case && (pattern.has_other_letters || text.contains('ſ')) {
            return Err(unsupported("(?i) with letters outside ASCII"));
        }

        spend(pattern.states.saturating_mul(STEP))?;
        let regex = Regex::new(&pattern.text).map_err(|_| syntax::unusual())?;
        let rate = pattern.states.saturating_mul(regex.captures_len() + 1);
        spend(rate.saturating_mul(STEP + text.len()))?;

        Ok(Self {
            regex,
            drops_group: pattern.drops_group,
            text,
            rate,
            looks_ahead: pattern.looks_ahead,
        })
    }

    fn matches(&self) -> impl Iterator<Item = Result<Captures<'a>>> {
        self.regex.captures_iter(self.text).map(|found| {
            let left = match found.get(0) {
                Some(whole) if self.looks_ahead => self.text.len() - whole.end(),
                _ => 0,
            };
            spend(self.rate * left + STEP * found.len())?;
            Ok(found)
        })
    }

    /// The value of a match. Without a match, only its type is of use.
    fn groups(&self, found: Option<&Captures<'_>>) -> Result<Value> {
        if self.drops_group {
            return Err(syntax::unusual());
        }

        let group = |index| {
            found
                .and_then(|captures| captures.get(index))
                .map_or(Value::Null(Type::String), |group| group.as_str().into())
        };
        let groups = (1..self.regex.captures_len()).map(group);
        let names: Vec<_> = self
            .regex
            .capture_names()
            .flatten()
            .map(Into::into)
            .collect();

        match (groups.len(), names.len()) {
            (0, _) => Ok(group(0)),
            (_, 0) => Ok(Value::tuple(groups.collect())),
            (all, named) if all == named => {
                Ok(Value::object(names.into_iter().zip(groups).collect()))
            }
            _ => Err("the pattern has both named and unnamed groups".into()),
        }
    }
}
