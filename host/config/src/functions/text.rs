//! String functions.

use hcl::eval::FuncArgs;
use hcl::{Map, Value};
use regex_lite::{Captures, Match, Regex};
use unicode_segmentation::UnicodeSegmentation;

use super::arguments::{strings, to_list, to_text, values};
use super::exact::{check_size, to_count, unsupported};

pub(super) fn chomp(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    Ok(text.trim_end_matches(['\r', '\n']).into())
}

pub(super) fn join(arguments: FuncArgs) -> Result<Value, String> {
    let mut arguments = arguments.into_values().into_iter();
    let separator = arguments.next().ok_or("expected a separator and a list")?;
    let mut joined = Vec::new();
    for list in arguments {
        for element in to_list(list)? {
            joined.push(to_text(element)?);
        }
    }
    Ok(joined.join(&to_text(separator)?).into())
}

pub(super) fn lower(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    Ok(text
        .chars()
        .filter_map(|character| character.to_lowercase().next())
        .collect::<String>()
        .into())
}

pub(super) fn upper(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    // OpenTofu uses Go's case mapping, in which each character maps to exactly one character. A
    // character such as `ß`, whose upper case is longer, therefore stays unchanged.
    let upper = text.chars().map(|character| {
        let mut upper = character.to_uppercase();
        upper
            .next()
            .filter(|_| upper.next().is_none())
            .unwrap_or(character)
    });
    Ok(upper.collect::<String>().into())
}

/// The first match: a string, or the capture groups if the pattern has any.
pub(super) fn regex(arguments: FuncArgs) -> Result<Value, String> {
    let [pattern, text] = strings(arguments)?;
    let pattern = compile(&pattern)?;
    let found = pattern
        .captures(&text)
        .ok_or("the pattern does not match the string")?;
    Ok(groups(&pattern, &found))
}

pub(super) fn regexall(arguments: FuncArgs) -> Result<Value, String> {
    let [pattern, text] = strings(arguments)?;
    let pattern = compile(&pattern)?;
    let found = pattern.captures_iter(&text);
    Ok(found.map(|found| groups(&pattern, &found)).collect())
}

fn compile(pattern: &str) -> Result<Regex, String> {
    let flags = pattern.split("(?").skip(1);
    let ignores_case = |flags: &str| {
        let end = flags.find(|character: char| !character.is_ascii_alphabetic());
        flags[..end.unwrap_or(flags.len())].contains('i')
    };
    if !pattern.is_ascii() && flags.into_iter().any(ignores_case) {
        return Err("(?i) supports only ASCII letters".to_owned());
    }
    Regex::new(pattern).map_err(|_| "invalid regular expression".to_owned())
}

fn groups(pattern: &Regex, found: &Captures<'_>) -> Value {
    let group = |group: Option<Match<'_>>| group.map_or(Value::Null, |it| it.as_str().into());
    let mut names = pattern.capture_names().skip(1).peekable();
    match names.peek() {
        None => found[0].into(),
        Some(None) => found.iter().skip(1).map(group).collect(),
        Some(Some(_)) => {
            let named = names.flatten();
            let fields = named.map(|name| (name.to_owned(), group(found.name(name))));
            Value::Object(fields.collect::<Map<_, _>>())
        }
    }
}

/// Replaces every match. A search string between slashes is a regular expression.
pub(super) fn replace(arguments: FuncArgs) -> Result<Value, String> {
    let [text, old, new] = strings(arguments)?;
    let pattern = old.strip_prefix('/').and_then(|old| old.strip_suffix('/'));
    Ok(match pattern {
        Some(pattern) => compile(pattern)?.replace_all(&text, new).into_owned(),
        None => text.replace(&old, &new),
    }
    .into())
}

pub(super) fn split(arguments: FuncArgs) -> Result<Value, String> {
    let [separator, text] = strings(arguments)?;
    Ok(match separator.is_empty() {
        true => text
            .chars()
            .map(|character| Value::from(character.to_string()))
            .collect(),
        false => text.split(&separator).map(Value::from).collect(),
    })
}

/// Extracts a substring. The offset and length count grapheme clusters. A negative offset counts
/// from the end, and a negative length takes the rest of the string.
pub(super) fn substr(arguments: FuncArgs) -> Result<Value, String> {
    let [text, offset, length] = values(arguments)?;
    let text = to_text(text)?;
    let text: Vec<&str> = text.graphemes(true).collect();
    let integer = |value: Value| value.as_i64().ok_or("expected integers");
    let (offset, length) = (integer(offset)?, integer(length)?);
    let begin = match usize::try_from(offset) {
        Ok(offset) => offset.min(text.len()),
        Err(_) => text.len().saturating_sub(clamp(offset.unsigned_abs())),
    };
    let length = usize::try_from(length).unwrap_or(usize::MAX);
    let part: String = text[begin..].iter().copied().take(length).collect();
    Ok(part.into())
}

fn clamp(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

pub(super) fn tostring(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    Ok(text.into())
}

pub(super) fn trim(arguments: FuncArgs) -> Result<Value, String> {
    let [text, characters] = strings(arguments)?;
    Ok(text
        .trim_matches(|character| characters.contains(character))
        .into())
}

pub(super) fn trimprefix(arguments: FuncArgs) -> Result<Value, String> {
    let [text, prefix] = strings(arguments)?;
    Ok(text.strip_prefix(&prefix).unwrap_or(&text).into())
}

pub(super) fn trimspace(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    Ok(text.trim().into())
}

pub(super) fn trimsuffix(arguments: FuncArgs) -> Result<Value, String> {
    let [text, suffix] = strings(arguments)?;
    Ok(text.strip_suffix(&suffix).unwrap_or(&text).into())
}

pub(super) fn startswith(arguments: FuncArgs) -> Result<Value, String> {
    let [text, start] = strings(arguments)?;
    Ok(text.starts_with(&start).into())
}

pub(super) fn endswith(arguments: FuncArgs) -> Result<Value, String> {
    let [text, end] = strings(arguments)?;
    Ok(text.ends_with(&end).into())
}

pub(super) fn strcontains(arguments: FuncArgs) -> Result<Value, String> {
    let [text, part] = strings(arguments)?;
    Ok(text.contains(&part).into())
}

/// Indents every line but the first.
pub(super) fn indent(arguments: FuncArgs) -> Result<Value, String> {
    let [width, text] = values(arguments)?;
    let (width, text) = (to_count(&width)?, to_text(text)?);
    check_size(
        width
            .saturating_mul(text.split('\n').count())
            .saturating_add(text.len()),
    )?;
    Ok(text
        .replace('\n', &format!("\n{}", " ".repeat(width)))
        .into())
}

pub(super) fn strrev(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    // From the combining marks on, grapheme clusters depend on the version of Unicode.
    if text.contains(|character| character >= '\u{300}') {
        return Err(unsupported("characters outside the Latin alphabets"));
    }
    Ok(text.graphemes(true).rev().collect::<String>().into())
}

/// Capitalizes each word. As in Go, digits and `_` are parts of words.
pub(super) fn title(arguments: FuncArgs) -> Result<Value, String> {
    let [text] = strings(arguments)?;
    let mut titled = String::new();
    let mut starts_word = true;
    for character in text.chars() {
        match character {
            _ if !starts_word || character.is_whitespace() => titled.push(character),
            '\0'..='\x7f' | 'À'..='Þ' | 'à'..='þ' => titled.extend(character.to_uppercase()),
            // Rust has no title case, which differs from upper case for some letters.
            _ => return Err(unsupported("a word that starts with this character")),
        }
        starts_word = match character.is_ascii() {
            true => !character.is_ascii_alphanumeric() && character != '_',
            false => character.is_whitespace(),
        };
    }
    Ok(titled.into())
}
