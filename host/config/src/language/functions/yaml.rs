//! `yamldecode`. OpenTofu mixes YAML 1.1 and 1.2, so only the syntax is left to a library.
//! <https://opentofu.org/docs/language/functions/yamldecode/>

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::LazyLock;

use granit_parser::{
    ErrorKind, Event, Parser, ScalarStyle, ScanError, StrInput, StructureStyle, Tag,
};
use num_bigint_dig::BigUint;
use regex_lite::Regex;

use super::arguments::strings;
use super::encoding::base64_bytes;
use crate::language::failure::{Failure, Result, unsupported};
use crate::language::limit::{STEP, Size, spend};
use crate::language::number::Number;
use crate::language::types::{Fields, Type};
use crate::language::value::Value;

const INVALID: &str = "the string is not valid YAML";

/// With `is_in_try`, refuses what only some versions of OpenTofu accept.
pub(super) fn yamldecode(arguments: &[Value], is_in_try: bool) -> Result<Value> {
    let [text] = strings(arguments)?;
    spend(text.len().saturating_mul(STEP / 4))?;

    let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
    // These break lines or are skipped in YAML 1.1.
    if text.contains(['\u{85}', '\u{2028}', '\u{2029}'])
        || text.lines().any(|line| line.starts_with('\u{feff}'))
    {
        return Err(unusual());
    }
    if text.contains(|character: char| character.is_control() && !"\t\r\n".contains(character)) {
        return Err(INVALID.into());
    }

    let mut decoder = Decoder {
        text,
        syntax: text.into(),
        parser: Parser::new_from_str(text),
        anchors: BTreeMap::new(),
        is_in_try,
    };
    let result = decoder.document();

    let syntax = String::from_utf8_lossy(&decoder.syntax);
    if is_disputed(&syntax, is_in_try, !decoder.anchors.is_empty()) {
        return Err(unusual());
    }
    result
}

/// Whether the library and OpenTofu may disagree about the text. If they only disagree that it is
/// valid, nothing but `try` and `can` turns that into another value.
fn is_disputed(syntax: &str, is_in_try: bool, has_anchors: bool) -> bool {
    if is_in_try && (syntax.trim_start().starts_with("...") || syntax.lines().any(has_odd_start)) {
        return true;
    }
    (is_in_try || has_anchors) && syntax.lines().any(has_odd_anchor)
}

fn has_odd_start(line: &str) -> bool {
    let start = line.trim_start_matches([' ', '-', '?']);
    start.starts_with(['\t', ':']) || line.trim_start().starts_with(['|', '>'])
}

fn has_odd_anchor(line: &str) -> bool {
    let is_odd = |character: char| !character.is_ascii_alphanumeric() && !"_-".contains(character);
    line.split_whitespace()
        .take_while(|word| !word.starts_with('#'))
        .filter_map(|word| word.trim_start_matches(['[', '{']).strip_prefix('&'))
        .any(|name| !name.starts_with('&') && name.contains(is_odd))
}

fn unusual() -> Failure {
    unsupported("YAML that is invalid, or that parsers disagree about")
}

fn syntax_error(error: ScanError) -> Failure {
    match error.kind() {
        ErrorKind::UnclosedFlowCollection { .. }
        | ErrorKind::UnclosedQuotedScalar
        | ErrorKind::UnknownAnchor
        | ErrorKind::UnexpectedCharacter { .. }
        | ErrorKind::SimpleKeyExpected
        | ErrorKind::ExpectedBlockMappingKey
        | ErrorKind::BlockSequenceEntryNotAllowed
        | ErrorKind::InvalidColonPlacement
        | ErrorKind::MappingValueNotAllowed => INVALID.into(),
        _ => unusual(),
    }
}

struct Anchor {
    value: Value,
    /// Whether this anchor is inside another.
    is_inner: bool,
}

struct Decoder<'a> {
    text: &'a str,
    /// The text, with the contents of strings and blocks masked.
    syntax: Vec<u8>,
    parser: Parser<'a, StrInput<'a>>,
    anchors: BTreeMap<usize, Anchor>,
    is_in_try: bool,
}

impl Decoder<'_> {
    fn document(&mut self) -> Result<Value> {
        let value = self
            .node(0, false)?
            .ok_or("the string has no YAML document")?;
        match self.node(0, false)? {
            None => Ok(value),
            Some(_) => Err("the string has more than one YAML document".into()),
        }
    }

    /// The next value, or `None` at the end of a collection or of the text.
    fn node(&mut self, depth: usize, is_in_flow: bool) -> Result<Option<Value>> {
        Size { bytes: 0, depth }.check()?;

        let (anchor, value) = loop {
            spend(STEP)?;
            let (event, span) = self.parser.next().ok_or(INVALID)?.map_err(syntax_error)?;
            let tag = event.tag().map_or(Ok(String::new()), tag_name)?;

            let value = match (&event, tag.as_str()) {
                (
                    Event::SequenceEnd { .. } | Event::MappingEnd { .. } | Event::StreamEnd { .. },
                    _,
                ) => return Ok(None),
                (Event::Alias { anchor_id, .. }, _) => {
                    let name = span
                        .byte_range()
                        .and_then(|place| self.text.get(place.start + 1..place.end));
                    return self.alias(*anchor_id, name.unwrap_or_default()).map(Some);
                }
                (Event::Scalar { value, style, .. }, tag) => {
                    let place = span.byte_range().ok_or_else(unusual)?;
                    let is_one_line = span.start.line() == span.end.line();
                    if (is_one_line || !matches!(style, ScalarStyle::Plain { .. }))
                        && !value.trim().is_empty()
                    {
                        self.mask(place.clone());
                    }

                    let text = self.contents(value, *style, place, is_in_flow)?;
                    scalar(text, *style, tag)?
                }
                (Event::SequenceStart { style, .. }, "" | "seq") => {
                    self.sequence(depth + 1, *style == StructureStyle::Flow)?
                }
                (Event::MappingStart { style, .. }, "" | "map") => {
                    self.mapping(depth + 1, *style == StructureStyle::Flow)?
                }
                _ if event.is_node() => return Err("unknown tag".into()),
                _ => continue,
            };
            break (event.anchor_id(), value);
        };

        value.size().check()?;
        if let Some(anchor) = anchor {
            self.define(anchor, value.clone());
        }
        Ok(Some(value))
    }

    fn mask(&mut self, place: Range<usize>) {
        for byte in self.syntax.get_mut(place).unwrap_or_default() {
            if !b" \r\n".contains(byte) {
                *byte = b'x';
            }
        }
    }

    fn define(&mut self, anchor: usize, value: Value) {
        for (_, inner) in self.anchors.range_mut(anchor..) {
            inner.is_inner = true;
        }
        self.anchors.insert(
            anchor,
            Anchor {
                value,
                is_inner: false,
            },
        );
    }

    fn alias(&self, anchor: usize, name: &str) -> Result<Value> {
        let Anchor { value, is_inner } = self.anchors.get(&anchor).ok_or_else(unusual)?;

        // If an enclosing anchor has the same name, OpenTofu takes that one.
        if *is_inner {
            spend(self.text.len())?;
            let definitions = self
                .text
                .split(&format!("&{name}"))
                .skip(1)
                .filter(|rest| rest.starts_with(char::is_whitespace))
                .count();
            if definitions > 1 {
                return Err(unusual());
            }
        }

        Ok(value.clone())
    }

    /// The text of a scalar, as OpenTofu's parser reads it.
    fn contents<'a>(
        &self,
        text: &'a str,
        style: ScalarStyle,
        place: Range<usize>,
        is_in_flow: bool,
    ) -> Result<&'a str> {
        let written = self.text.get(place.clone()).unwrap_or_default();
        let after = self.text.get(place.end..).unwrap_or_default().trim_start();

        match style {
            _ if is_in_flow && written.contains('\n') && after.starts_with(':') => Err(unusual()),
            // YAML 1.1 has other rules for where these characters start a key or a value.
            ScalarStyle::Plain { .. }
                if is_in_flow
                    && (text.contains('?')
                        || text.starts_with(':')
                        || [":,", ":]", ":}", ":[", ":{"]
                            .iter()
                            .any(|start| after.starts_with(start))) =>
            {
                Err(unusual())
            }
            // YAML 1.1 lacks JSON's escapes for a slash and for surrogates.
            ScalarStyle::DoubleQuoted { .. } => {
                let escapes = written.replace(r"\\", "").replace(r"\uD", r"\ud");
                let has_surrogate = escapes.split(r"\ud").skip(1).any(|digits| digits >= "8");
                if has_surrogate || escapes.contains(r"\/") {
                    Err(INVALID.into())
                } else {
                    Ok(text)
                }
            }
            // OpenTofu may take this tab for indentation.
            ScalarStyle::Literal { .. } | ScalarStyle::Folded { .. }
                if text.trim_start_matches('\n').starts_with('\t') =>
            {
                Err(unusual())
            }
            // The library adds a line break if the input does not end with one.
            ScalarStyle::Literal { .. } | ScalarStyle::Folded { .. }
                if place.end == self.text.len() =>
            {
                match written.rsplit(['\n', '\r']).next() {
                    None | Some("") => Ok(text),
                    Some(last) if last.trim().is_empty() => {
                        if text.trim_end().len() + 1 >= text.len() && !text.trim().is_empty() {
                            Ok(text)
                        } else {
                            Err(unusual())
                        }
                    }
                    Some(_) => Ok(text.strip_suffix('\n').unwrap_or(text)),
                }
            }
            _ => Ok(text),
        }
    }

    fn sequence(&mut self, depth: usize, is_flow: bool) -> Result<Value> {
        let mut elements = Vec::new();
        while let Some(element) = self.node(depth, is_flow)? {
            elements.push(element);
        }
        Ok(Value::tuple(elements))
    }

    /// The last value of a key wins, even if it comes from a merge.
    fn mapping(&mut self, depth: usize, is_flow: bool) -> Result<Value> {
        let mut fields = Fields::new();
        loop {
            // OpenTofu accepts no alias as a key, and ignores an anchor on one.
            let (anchor, is_alias) = match self.parser.peek() {
                Some(Ok((event, _))) => (event.anchor_id(), event.is_alias()),
                _ => (None, false),
            };
            let Some(key) = self.node(depth, is_flow)? else {
                break;
            };
            if is_alias {
                return Err(INVALID.into());
            }
            if let Some(anchor) = anchor {
                self.anchors.remove(&anchor);
            }

            let key = key.text()?;
            let value = self.node(depth, is_flow)?.ok_or(INVALID)?;
            if &*key != "<<" {
                fields.insert(key, value);
                continue;
            }

            spend(value.size().bytes)?;
            let merged = match &value {
                Value::Sequence(..) if self.is_in_try => {
                    return Err(crate::language::functions::depends_on_version());
                }
                Value::Sequence(_, objects) => objects,
                object => std::slice::from_ref(object),
            };
            for object in merged {
                fields.extend(object.fields()?.clone());
            }
        }

        Ok(Value::object(fields))
    }
}

fn tag_name(tag: &Tag) -> Result<String> {
    Ok(tag
        .suffix_in_namespace("tag:yaml.org,2002:")
        .ok_or("unknown tag")?
        .into_owned())
}

fn scalar(text: &str, style: ScalarStyle, tag: &str) -> Result<Value> {
    match tag {
        "str" => return Ok(text.into()),
        "binary" => return base64_bytes(text).map(|_| text.into()),
        "" | "bool" | "float" | "int" | "null" | "timestamp" => {}
        _ => return Err("unknown tag".into()),
    }

    let is_quoted = matches!(
        style,
        ScalarStyle::SingleQuoted { .. } | ScalarStyle::DoubleQuoted { .. }
    );
    // OpenTofu decides by the first character whether a scalar may be more than a string.
    let is_special = text
        .chars()
        .next()
        .is_none_or(|first| "+-.0123456789~yYnNtTfFoO".contains(first));
    if is_special && is_quoted {
        return Ok(text.into());
    }

    let found = if is_special { resolve(text)? } else { None };
    let time = || timestamp(text).map(Value::from);
    match (found, tag) {
        // A block is read as a plain scalar, and then converted back.
        (Some(value), "") if !matches!(style, ScalarStyle::Plain { .. }) => {
            value.convert(&Type::String)
        }
        (Some(value), _) => Ok(value),
        (None, "") => Ok(time().unwrap_or_else(|| text.into())),
        (None, "null") => Ok(Value::NULL),
        (None, "int" | "float")
            if text.contains(|character: char| {
                character.is_ascii_digit() || "Ii".contains(character)
            }) =>
        {
            Err(unusual())
        }
        _ => match time() {
            Some(time) if tag == "timestamp" => Ok(time),
            _ => Err("a value does not fit its tag".into()),
        },
    }
}

/// The null, boolean or number that an unquoted scalar stands for.
fn resolve(text: &str) -> Result<Option<Value>> {
    for (prefix, radix) in [("0x", 16), ("0o", 8)] {
        if let Some(digits) = text.strip_prefix(prefix)
            && !digits.is_empty()
            && digits.chars().all(|digit| digit.is_digit(radix))
        {
            let integer =
                u64::from_str_radix(digits, radix).map_err(|_| "a number is too large")?;
            return Ok(Some(Number::integer(false, BigUint::from(integer)).into()));
        }
    }

    let number = match text {
        "" | "~" | "null" | "Null" | "NULL" => return Ok(Some(Value::NULL)),
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => {
            return Ok(Some(true.into()));
        }
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => {
            return Ok(Some(false.into()));
        }
        ".nan" | ".NaN" | ".NAN" => return Err(unusual()),
        _ if matches!(
            text.trim_start_matches(['+', '-']),
            ".inf" | ".Inf" | ".INF"
        ) =>
        {
            Number::parse("inf")
        }
        _ if !text.starts_with('.') && text.contains(['p', 'P', 'n']) => return Ok(None),
        _ => Number::parse(text),
    };

    match number {
        Err(Failure::Invalid(..)) => Ok(None),
        number => Ok(Some(number?.into())),
    }
}

/// A date or time, in the form of RFC 3339.
fn timestamp(text: &str) -> Option<String> {
    static FORM: LazyLock<Option<Regex>> = LazyLock::new(|| {
        let time = r"([Tt]| +)(\d\d?):(\d\d?):(\d\d?)(?:[.,]\d+)?(Z|[+-](\d\d):(\d\d))?";
        Regex::new(&format!(r"^(\d{{4}})-(\d\d?)-(\d\d?)(?:{time})?$")).ok()
    });

    if text.get(4..5) != Some("-") {
        return None;
    }
    let found = FORM.as_ref()?.captures(text)?;
    let part = |index| found.get(index).map_or("", |group| group.as_str());
    let [year, month, day, hour, minute, second, hours, minutes] =
        [1, 2, 3, 5, 6, 7, 9, 10].map(|index| part(index).parse::<usize>().unwrap_or(0));

    let leap = usize::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0));
    let days = *[0, 31, 28 + leap, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31].get(month)?;
    let zone = match hours * 60 + minutes {
        0 => "Z".to_owned(),
        offset => format!("{}{:02}:{:02}", &part(8)[..1], offset / 60, offset % 60),
    };

    // A zone follows if, and only if, a `T` precedes the time.
    let is_valid = part(4).trim().is_empty() == part(8).is_empty()
        && (1..=days).contains(&day)
        && hour < 24
        && minute < 60
        && second < 60
        && hours <= 24
        && minutes <= 60;
    is_valid
        .then(|| format!("{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}{zone}"))
}
