//! Quotes where people mean none, or other ones.

use crate::config::SourceLocation;

const PLAIN: [char; 2] = ['"', '\''];
/// What text processors make of the quotes that people type.
const TYPOGRAPHIC: [char; 5] = ['\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}'];

/// A text without the quotes around it, which come along when it is copied out of a script or a letter.
pub(crate) fn unquoted(text: &str) -> &str {
    text.trim_matches(|letter: char| PLAIN.contains(&letter) || TYPOGRAPHIC.contains(&letter))
}

/// What to do about TOML in which typographic quotes stand where the error is.
pub(crate) fn quotes_remedy(text: &str, error: &toml::de::Error) -> Option<&'static str> {
    let line = SourceLocation::of(text, error.span()?).text;
    // Every second part stands within plain quotes, where all are allowed.
    let is_mistaken = line.split('"').step_by(2).any(|part| part.contains(TYPOGRAPHIC));
    is_mistaken.then_some("typographic quotes are not valid; use straight quotes (\")")
}
