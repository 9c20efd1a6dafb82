//! Finds possible attribute values in a description, an error message or a case file.

/// Words that are too common in descriptions and messages to be worth a call.
const COMMON: &str = "a an and are as at be but by can cannot column either expected for from has \
    have in invalid is it its line may must not of on one only or such than that the this to \
    unknown use used valid value variant when which with";

/// The length above which a word is unlikely to be the name of a choice.
const LONGEST_WORD: usize = 128;

/// The distinct words of a text. Those that look like literals come first: a quoted word, or one
/// with a digit, punctuation or a capital letter after its start.
pub(super) fn words(text: &str) -> Vec<String> {
    let is_separator =
        |character: char| character.is_whitespace() || ",;|()[]{}".contains(character);

    let mut found: Vec<(bool, String)> = Vec::new();
    for token in text.split(is_separator) {
        let word = token.trim_matches(|character: char| !character.is_alphanumeric());
        let is_quoted = token.starts_with(['"', '\'', '`']);
        let is_literal = is_quoted || word.chars().skip(1).any(|next| !next.is_ascii_lowercase());
        let is_common = COMMON
            .split(' ')
            .any(|other| other.eq_ignore_ascii_case(word));
        if word.is_empty() || word.len() > LONGEST_WORD || is_common && !is_quoted {
            continue;
        }

        found.push((!is_literal, word.to_owned()));
        // As in "sha256/sha512" and "mode=fast".
        if !word.contains("://") && word.contains(['/', '=']) {
            let parts = word.split(['/', '=']).filter(|part| !part.is_empty());
            found.extend(parts.map(|part| (false, part.trim_matches('"').to_owned())));
        }
    }

    found.sort_by_key(|(is_plain, _)| *is_plain);
    distinct(found.into_iter().map(|(_, word)| word))
}

/// The whole numbers in a text, which may have thousands separators.
pub(super) fn numbers(text: &str) -> Vec<i64> {
    let is_part = |character: char| character.is_ascii_digit() || ",_".contains(character);

    let mut numbers: Vec<i64> = Vec::new();
    for token in text.split(|character| !is_part(character)) {
        let groups: Vec<_> = token
            .split([',', '_'])
            .filter(|group| !group.is_empty())
            .collect();

        let is_one_number = groups.iter().skip(1).all(|group| group.len() == 3);
        if is_one_number && let Ok(number) = groups.concat().parse() {
            numbers.push(number);
        }

        for group in groups {
            if !group.starts_with('0')
                && let Ok(number) = group.parse()
            {
                numbers.push(number);
            }
        }
    }

    distinct(numbers)
}

/// Whether a message names an attribute.
pub(crate) fn mentions(message: &str, attribute: &str) -> bool {
    message
        .split(|character: char| !character.is_alphanumeric() && character != '_')
        .any(|name| name == attribute)
}

/// The items in order, without repetitions.
pub(super) fn distinct<T: Clone + Eq + std::hash::Hash>(
    items: impl IntoIterator<Item = T>,
) -> Vec<T> {
    let mut seen = std::collections::HashSet::new();
    items
        .into_iter()
        .filter(|item| seen.insert(item.clone()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{mentions, numbers, words};

    #[test]
    fn literals_come_before_plain_words() {
        assert_eq!(
            words("The profile: `fast`, or sha256/SHA-512. Use \"a\" for tests."),
            [
                "fast",
                "sha256/SHA-512",
                "sha256",
                "SHA-512",
                "a",
                "profile",
                "tests"
            ]
        );
    }

    #[test]
    fn numbers_may_be_grouped_or_listed() {
        assert_eq!(
            numbers("from 200,000 to 1_000_000"),
            [200_000, 200, 1_000_000, 1]
        );
        assert_eq!(numbers("16, 24 or 32,64"), [16, 24, 32, 64]);
        assert_eq!(numbers("99999999999999999999999"), [0; 0]);
    }

    #[test]
    fn a_message_mentions_only_whole_names() {
        assert!(mentions("set `key_size` too", "key_size"));
        assert!(!mentions("set `key_size` too", "key"));
    }
}
