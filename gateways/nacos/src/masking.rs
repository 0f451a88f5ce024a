//! Keeps misplaced tokens out of errors and stored data.

use std::borrow::Cow;

pub(crate) fn contains_token(text: &str) -> bool {
    mask_tokens(text) != text
}

/// Replaces every word of the form `quorate_ID_INDEX_SECRET`.
pub(crate) fn mask_tokens(text: &str) -> Cow<'_, str> {
    const SECRET_DIGITS_MIN: usize = 8;
    let is_secret = |part: &str| part.bytes().take_while(u8::is_ascii_hexdigit).count() >= SECRET_DIGITS_MIN;
    let is_separator = |letter: char| !letter.is_ascii_alphanumeric() && letter != '_';
    let mask = |word: &str| match word.split_once("quorate_") {
        Some((before, rest)) if rest.split('_').nth(2).is_some_and(is_secret) => {
            format!("{before}quorate_***{}", rest.trim_start_matches(|letter| !is_separator(letter)))
        }
        _ => word.to_owned(),
    };
    if text.contains("quorate_") {
        text.split_inclusive(is_separator).map(mask).collect()
    } else {
        text.into()
    }
}
