//! Translates Go's regular expressions for `regex_lite`. Each accepts patterns that the other
//! rejects or reads differently. <https://pkg.go.dev/regexp/syntax>

use crate::language::failure::{Failure, Result, unsupported};

const INVALID: &str = "invalid regular expression";

/// Go's limit on a count, and on the product of nested counts.
const MAXIMUM_COUNT: usize = 1000;

/// `regex_lite` accepts no deeper groups.
const MAXIMUM_DEPTH: usize = 50;

#[derive(Default)]
pub(super) struct Pattern<'a> {
    rest: &'a str,
    pub(super) text: String,
    /// About how many states the automaton has.
    pub(super) states: usize,
    /// Whether a group is repeated zero times, in which case the library forgets it.
    pub(super) drops_group: bool,
    pub(super) ignores_case: bool,
    pub(super) has_other_letters: bool,
    /// Whether anything follows a repetition.
    pub(super) looks_ahead: bool,
}

/// What a character or an escape stands for.
enum Item {
    Character(char),
    /// The contents of a pair of brackets.
    Class(String),
}

pub(super) fn unusual() -> Failure {
    unsupported("this form of regular expression")
}

pub(super) fn translate(pattern: &str) -> Result<Pattern<'_>> {
    let mut pattern = Pattern {
        rest: pattern,
        states: 1,
        ..Pattern::default()
    };
    pattern.sequence(0)?;
    pattern
        .rest
        .is_empty()
        .then_some(pattern)
        .ok_or_else(|| INVALID.into())
}

impl<'a> Pattern<'a> {
    /// Reads up to `)` or the end. Returns the largest product of nested counts.
    fn sequence(&mut self, depth: usize) -> Result<usize> {
        let mut largest = 1;
        while !self.rest.is_empty() && !self.rest.starts_with(')') {
            if self.repetition()?.is_some() {
                return Err(INVALID.into());
            }
            let before = self.states;
            self.states += 1;
            if self.copy("|") {
                continue;
            }
            let is_group = self.copy("(");
            let mut product = if is_group {
                self.group(depth + 1)?
            } else {
                self.atom().map(|()| 1)?
            };
            if let Some(count) = self.repetition()? {
                self.drops_group |=
                    is_group && count == 0 && self.text.trim_end_matches('?').ends_with("0}");
                self.looks_ahead |= is_group || !self.rest.is_empty();
                self.states = before + (self.states - before + 1) * count.max(1);
                product *= count.max(1);
            }
            if product > MAXIMUM_COUNT {
                return Err(unusual());
            }
            largest = largest.max(product);
        }
        Ok(largest)
    }

    fn group(&mut self, depth: usize) -> Result<usize> {
        if depth > MAXIMUM_DEPTH {
            return Err(unusual());
        }
        if self.copy("?P<") || self.copy("?<") {
            let name = self.span(|it| it.is_ascii_alphanumeric() || it == '_');
            if name.is_empty() || !self.copy(&format!("{name}>")) {
                return Err(INVALID.into());
            }
        } else if self.copy("?") {
            let flags = self.span(|it| "imsU-".contains(it));
            self.ignores_case |= flags.contains('i');
            self.copy(flags);
            if self.copy(")") {
                return self.repetition()?.map_or(Ok(1), |_| Err(unusual()));
            }
            self.copy(":").then_some(()).ok_or(INVALID)?;
        }
        let product = self.sequence(depth)?;
        Ok(self.copy(")").then_some(product).ok_or(INVALID)?)
    }

    /// Reads a repetition, and returns its count. A brace that starts none is a literal.
    fn repetition(&mut self) -> Result<Option<usize>> {
        let mut count = 1;
        if !(self.copy("*") || self.copy("+") || self.copy("?")) {
            let Some(inside) = self.rest.strip_prefix('{') else {
                return Ok(None);
            };
            let inside = inside
                .split(|it: char| !it.is_ascii_digit() && it != ',')
                .next()
                .unwrap_or_default();
            let (least, most) = inside.split_once(',').unwrap_or((inside, ""));
            let bounds = [least, if most.is_empty() { least } else { most }];
            let is_count = |it: &&str| {
                *it == "0" || !(it.is_empty() || it.starts_with('0') || it.contains(','))
            };
            if !(bounds.iter().all(is_count) && self.copy(&format!("{{{inside}}}"))) {
                return Ok(None);
            }
            let [least, most] = bounds.map(|it| it.parse().unwrap_or(usize::MAX));
            count = (least..=MAXIMUM_COUNT)
                .contains(&most)
                .then_some(most)
                .ok_or(INVALID)?;
        }
        self.copy("?");
        Ok(Some(count))
    }

    fn atom(&mut self) -> Result<()> {
        if self.copy("[") {
            return self.class();
        }
        match [".", "^", "$", r"\A", r"\z", r"\b", r"\B"]
            .into_iter()
            .find(|it| self.eat(it))
        {
            // Without the group, the library would read a count after `\b` as part of it.
            Some(special) => self.text += &format!("(?:{special})"),
            None => match self.item()? {
                Item::Character(character) => self.literal(character),
                Item::Class(class) => self.text += &format!("[{class}]"),
            },
        }
        Ok(())
    }

    fn class(&mut self) -> Result<()> {
        self.copy("^");
        let mut is_first = true;
        while std::mem::take(&mut is_first) || !self.copy("]") {
            if let Some(rest) = self.rest.strip_prefix("[:") {
                crate::language::limit::spend(rest.len())?;
                if let Some((name, _)) = rest.split_once(":]") {
                    let mut known = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit".split(' ');
                    known
                        .find(|it| *it == name.strip_prefix('^').unwrap_or(name))
                        .ok_or(INVALID)?;
                    self.copy(&format!("[:{name}:]"));
                    continue;
                }
            }
            match self.item()? {
                Item::Class(class) => self.text += &class,
                Item::Character(first) => {
                    self.literal(first);
                    if !self.rest.starts_with("-]") && self.copy("-") {
                        match self.item()? {
                            Item::Character(last) if last >= first => self.literal(last),
                            _ => return Err(INVALID.into()),
                        }
                    }
                }
            }
        }
        Ok(())
    }

    fn item(&mut self) -> Result<Item> {
        if !self.eat("\\") {
            return self.next().map(Item::Character);
        }
        Ok(Item::Character(match self.next()? {
            letter @ ('d' | 'D' | 'w' | 'W') => return Ok(Item::Class(format!("\\{letter}"))),
            // In Go, a vertical tab is not a space.
            's' => return Ok(Item::Class(r"\t\n\f\r\x20".to_owned())),
            'S' => return Ok(Item::Class(r"\S\v".to_owned())),
            'a' => '\x07',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            'x' => {
                let parts = if self.eat("{") {
                    self.rest.split_once('}')
                } else {
                    self.rest.split_at_checked(2)
                };
                let (digits, rest) = parts.filter(|it| !it.0.starts_with('+')).ok_or(INVALID)?;
                self.rest = rest;
                char::from_u32(u32::from_str_radix(digits, 16).map_err(|_| INVALID)?)
                    .ok_or_else(unusual)?
            }
            '1'..='7' if !self.rest.starts_with(|it: char| it.is_digit(8)) => {
                return Err(INVALID.into());
            }
            '0'..='7' | 'p' | 'P' | 'Q' => return Err(unusual()),
            other if other.is_ascii() && !other.is_ascii_alphanumeric() => other,
            _ => return Err(INVALID.into()),
        }))
    }

    fn literal(&mut self, character: char) {
        self.has_other_letters |= !character.is_ascii();
        // With `(?i)`, the library rejects an escaped letter in a range.
        if character.is_ascii_alphabetic() {
            self.text.push(character)
        } else {
            self.text += &format!("\\x{{{:x}}}", u32::from(character));
        }
    }

    fn span(&self, is_part: fn(char) -> bool) -> &'a str {
        self.rest
            .split(|it| !is_part(it))
            .next()
            .unwrap_or_default()
    }

    fn next(&mut self) -> Result<char> {
        let next = self.rest.chars().next().ok_or(INVALID)?;
        self.rest = &self.rest[next.len_utf8()..];
        Ok(next)
    }

    fn eat(&mut self, expected: &str) -> bool {
        self.rest
            .strip_prefix(expected)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    /// Reads syntax that is the same in both dialects.
    fn copy(&mut self, expected: &str) -> bool {
        self.eat(expected).then(|| self.text += expected).is_some()
    }
}
