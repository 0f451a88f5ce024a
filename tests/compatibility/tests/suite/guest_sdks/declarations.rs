//! Helpers for scanning SDK sources line by line. Formatters guarantee that each declaration starts a line,
//! and that its contents are indented.

use std::{fs, path::Path};

/// Reads a file, given its path relative to `guest-sdk/`.
pub(super) fn read_source(file: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../guest-sdk").join(file);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the identifier at the start of `text`, or an empty string if there is none.
pub(super) fn leading_identifier(text: &str) -> &str {
    let end = text.find(|character: char| !character.is_alphanumeric() && character != '_');
    &text[..end.unwrap_or(text.len())]
}

/// Returns the number of spaces or tabs that a line is indented by.
pub(super) fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}
