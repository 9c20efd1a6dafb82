//! `format` and `formatlist`. <https://opentofu.org/docs/language/functions/format/>

use super::json;
use super::text::graphemes;
use crate::language::failure::{Result, unsupported};
use crate::language::limit::{STEP, spend};
use crate::language::number::Number;
use crate::language::types::Type;
use crate::language::value::Value;

pub(super) fn format(arguments: &[Value]) -> Result<Value> {
    let (pattern, arguments) = arguments.split_first().ok_or("expected a format string")?;
    fill(pattern, arguments).map(Value::from)
}

/// Formats once for each element of the lists among the arguments.
pub(super) fn formatlist(arguments: &[Value]) -> Result<Value> {
    let (pattern, arguments) = arguments.split_first().ok_or("expected a format string")?;
    pattern.text()?;

    let lists: Vec<_> = arguments
        .iter()
        .map(|value| value.elements().ok())
        .collect();
    let mut lengths = lists.iter().flatten().map(|list| list.len());
    let length = lengths.next().unwrap_or(1);
    if lengths.any(|other| other != length) {
        return Err("the lists differ in length".into());
    }

    let mut texts = Vec::new();
    for index in 0..length {
        spend(STEP * arguments.len())?;
        let row: Vec<_> = arguments
            .iter()
            .zip(&lists)
            .map(|(value, list)| list.map_or(value, |list| &list[index]))
            .cloned()
            .collect();
        texts.push(fill(pattern, &row)?);
    }
    Ok(Value::list(Type::String, texts))
}

fn fill(pattern: &Value, arguments: &[Value]) -> Result<String> {
    let pattern = pattern.text()?;
    let mut rest = &*pattern;
    let mut text = String::new();
    let mut position = 0;
    let mut used = 0;

    while let Some((before, after)) = rest.split_once('%') {
        text.push_str(before);
        rest = after;
        if eat(&mut rest, '%') {
            text.push('%');
            continue;
        }

        let verb = Verb::parse(&mut rest)?;
        position = verb.position.unwrap_or(position + 1);
        used = used.max(position);
        let value = arguments
            .get(position - 1)
            .ok_or("too few arguments for the format string")?;
        text.push_str(&verb.apply(value)?);
    }

    if used < arguments.len() {
        return Err("too many arguments for the format string".into());
    }
    Ok(text + rest)
}

fn eat(rest: &mut &str, wanted: char) -> bool {
    let Some(after) = rest.strip_prefix(wanted) else {
        return false;
    };
    *rest = after;
    true
}

fn take<'a>(rest: &mut &'a str, characters: &str) -> &'a str {
    let length = rest
        .find(|character| !characters.contains(character))
        .unwrap_or(rest.len());
    let (taken, after) = rest.split_at(length);
    *rest = after;
    taken
}

fn take_count(rest: &mut &str) -> Result<usize> {
    match take(rest, "0123456789") {
        "" => Ok(0),
        // Rust pads to no more than this.
        digits => digits
            .parse::<i16>()
            .map(|count| count.unsigned_abs().into())
            .map_err(|_| unsupported("a width this large")),
    }
}

/// `%`, flags, width, `.precision`, `[position]` and a letter.
struct Verb<'a> {
    flags: &'a str,
    width: usize,
    precision: Option<usize>,
    /// Starts at 1.
    position: Option<usize>,
    letter: char,
}

impl<'a> Verb<'a> {
    fn parse(rest: &mut &'a str) -> Result<Self> {
        const NO_VERB: &str = "expected a verb after %";

        let flags = take(rest, "0#-+ ");
        let width = take_count(rest)?;
        let precision = if eat(rest, '.') {
            Some(take_count(rest)?)
        } else {
            None
        };

        let position = if !rest.starts_with("[0") && eat(rest, '[') {
            let position = take_count(rest)?;
            if position == 0 || !eat(rest, ']') {
                return Err(NO_VERB.into());
            }
            Some(position)
        } else {
            None
        };

        let letter = rest.chars().next().ok_or(NO_VERB)?;
        *rest = &rest[letter.len_utf8()..];

        Ok(Self {
            flags,
            width,
            precision,
            position,
            letter,
        })
    }

    fn has(&self, flag: char) -> bool {
        self.flags.contains(flag)
    }

    fn apply(&self, value: &Value) -> Result<String> {
        spend(self.width + STEP * self.precision.unwrap_or(0))?;

        let text = match (self.letter, value) {
            ('v', Value::String(_)) if !self.has('#') => value.text()?.to_string(),
            ('v', Value::Number(_)) if !self.has('#') => value.number()?.general(None),
            ('v', _) => {
                spend(value.size().bytes)?;
                json::encode(value)
            }
            ('s', _) => self.truncate(&value.text()?)?,
            ('q', _) => json::encode(&self.truncate(&value.text()?)?.into()),
            ('t', _) => return Ok(value.flag()?.to_string()),
            ('b' | 'd' | 'f' | 'o' | 'x' | 'X', _) => return self.number(&*value.number()?),
            ('e' | 'E' | 'g' | 'G', _) => {
                value.number()?;
                return Err(unsupported("%e or %g"));
            }
            _ => return Err("unknown verb".into()),
        };

        self.pad(text, if self.has('0') { "0" } else { " " })
    }

    fn truncate(&self, text: &str) -> Result<String> {
        Ok(match self.precision {
            None | Some(0) => text.to_owned(),
            Some(length) => graphemes(text)?.into_iter().take(length).collect(),
        })
    }

    fn pad(&self, text: String, filler: &str) -> Result<String> {
        if self.width == 0 {
            return Ok(text);
        }

        let padding = filler.repeat(self.width.saturating_sub(graphemes(&text)?.len()));
        Ok(if self.has('-') {
            text + &padding
        } else {
            padding + &text
        })
    }

    fn number(&self, number: &Number) -> Result<String> {
        let sign = if number.is_negative() {
            "-"
        } else if self.has('+') {
            "+"
        } else if self.has(' ') {
            " "
        } else {
            ""
        };

        let (prefix, digits) = match (self.letter, number.magnitude()) {
            ('f', _) => ("", number.fixed(self.precision.unwrap_or(6))),
            _ if !number.is_integer() => {
                return Err(format!("%{} requires an integer", self.letter).into());
            }
            _ if number.is_zero() && self.precision == Some(0) => return Ok(String::new()),
            ('b', magnitude) => ("0b", format!("{magnitude:b}")),
            ('o', magnitude) => ("0", format!("{magnitude:o}")),
            ('x', magnitude) => ("0x", format!("{magnitude:x}")),
            ('X', magnitude) => ("0X", format!("{magnitude:X}")),
            (_, magnitude) => ("", magnitude.to_string()),
        };

        let head = [sign, if self.has('#') { prefix } else { "" }].concat();
        let length = match self.precision {
            Some(length) if self.letter != 'f' => length,
            _ if self.has('0') && (self.letter == 'f' || !self.has('-')) => {
                self.width.saturating_sub(head.len())
            }
            _ => 0,
        };
        self.pad(format!("{head}{digits:0>length$}"), " ")
    }
}
