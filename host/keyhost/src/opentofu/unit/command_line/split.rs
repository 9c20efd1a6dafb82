//! Splits the value of `TF_CLI_ARGS` into words.

/// Splits `text` as `tofu` does, which differs from a shell: `#` starts no comment, and a backslash
/// escapes every character inside double quotes too.
///
/// Also returns whether the result is certain. It is not if `text` has an empty word, an unclosed
/// quote, or shell syntax outside quotes, where `tofu` may drop the rest of the text.
pub(super) fn words(text: &str) -> (Vec<String>, bool) {
    let (mut words, mut word) = (Vec::new(), None::<String>);
    let (mut characters, mut quote, mut is_certain) = (text.chars(), None, true);
    while let Some(character) = characters.next() {
        match (character, quote) {
            (_, Some(open)) if character == open => quote = None,
            ('\\', None | Some('"')) => match characters.next() {
                Some(escaped) => word.get_or_insert_default().push(escaped),
                None => is_certain = false,
            },
            ('"' | '\'', None) => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (' ' | '\t' | '\r' | '\n', None) => words.extend(word.take()),
            _ => {
                is_certain &= quote.is_some() || !";&|<>`()".contains(character);
                word.get_or_insert_default().push(character);
            }
        }
    }
    words.extend(word);
    is_certain &= quote.is_none() && words.iter().all(|word| !word.is_empty());
    (words, is_certain)
}
