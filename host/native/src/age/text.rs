//! Decodes key files in the encodings that editors, PowerShell and CI systems produce.

use std::fmt::Display;

use zeroize::Zeroizing;

/// Decodes UTF-8 or UTF-16. Keys are ASCII, so invalid characters can only affect comments.
pub(super) fn decode(bytes: &[u8]) -> Zeroizing<String> {
    let unit = match bytes {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => u16::from_be_bytes,
        _ => return Zeroizing::new(String::from_utf8_lossy(bytes).into_owned()),
    };
    let (pairs, _) = bytes.as_chunks();
    let units = pairs.iter().copied().map(unit);

    // Reserve enough capacity up front, because reallocation would leave copies of a private key in
    // memory.
    let mut text = Zeroizing::new(String::with_capacity(2 * bytes.len()));
    text.extend(char::decode_utf16(units).map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER)));
    text
}

/// The trimmed lines and their numbers, without blank lines and comments.
pub(super) fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    // Byte order marks are trimmed too, because concatenating files can leave one on any line.
    let is_blank = |character: char| character.is_whitespace() || character == '\u{feff}';
    let lines = text.lines().flat_map(|line| line.split('\r'));
    (1..)
        .zip(lines.map(move |line| line.trim_matches(is_blank)))
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

/// Formats an error from the `age` crate on one line, without Unicode isolation marks.
pub(super) fn one_line(error: impl Display) -> String {
    let text = error.to_string().replace(['\u{2068}', '\u{2069}'], "");
    let lines: Vec<_> = text
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    lines.join(" ").trim_end_matches('.').to_owned()
}
