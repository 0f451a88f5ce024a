//! Reformats JSON as text. Parsing it into values would reorder keys, and round large numbers.

use crate::naming::printable;
use serde_json::Value;

/// Returns `json` without whitespace, and with unprintable characters escaped.
///
/// # Errors
/// Fails if the input is not one JSON value.
pub fn compact(json: &[u8]) -> serde_json::Result<String> {
    serde_json::from_slice::<Value>(json)?;
    let text = String::from_utf8_lossy(json);
    let significant = scan(&text).filter(|&(c, in_string)| in_string || !c.is_ascii_whitespace());
    Ok(printable(&significant.map(|(c, _)| c).collect::<String>()))
}

/// Indents the result of [`compact`].
#[must_use]
pub fn indent(compact: &str) -> String {
    let (mut text, mut depth, mut previous) = (String::new(), 0_usize, None);
    for (c, in_string) in scan(compact) {
        let current = (!in_string).then_some(c);
        let (opened, closes) = (matches!(previous, Some('{' | '[')), matches!(current, Some('}' | ']')));
        depth = (depth + usize::from(opened)).saturating_sub(usize::from(closes));
        if opened != closes || previous == Some(',') {
            text.push('\n');
            text.push_str(&"  ".repeat(depth));
        } else if previous == Some(':') {
            text.push(' ');
        }
        text.push(c);
        previous = current;
    }
    text
}

/// Yields each character, and whether it is inside a string.
fn scan(json: &str) -> impl Iterator<Item = (char, bool)> {
    let (mut in_string, mut is_escaped) = (false, false);
    json.chars().map(move |c| {
        in_string ^= c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        (c, in_string)
    })
}
