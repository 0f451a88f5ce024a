//! Sanitizes text from a plugin for use in messages and logs.

/// The maximum number of characters of a plugin's text that a message quotes.
const QUOTED_CHARACTERS_MAX: usize = 300;

/// Truncates untrusted text and escapes its control characters, so that it can be quoted in a message.
pub(crate) fn sanitize(text: &str) -> String {
    let mut sanitized = String::with_capacity(text.len().min(QUOTED_CHARACTERS_MAX));
    push_escaped(&mut sanitized, text.chars().take(QUOTED_CHARACTERS_MAX));
    if text.chars().nth(QUOTED_CHARACTERS_MAX).is_some() {
        sanitized.push('…');
    }
    sanitized
}

/// Truncates `text` to at most `bytes_max` bytes at a character boundary, and then escapes its control
/// characters, so that a plugin can neither forge log lines nor inject terminal escape sequences.
pub(crate) fn log_line(text: &str, bytes_max: usize) -> String {
    let text = &text[..text.floor_char_boundary(bytes_max)];
    let mut line = String::with_capacity(text.len());
    push_escaped(&mut line, text.chars());
    line
}

fn push_escaped(target: &mut String, text: impl Iterator<Item = char>) {
    for character in text {
        // Bidirectional formatting characters are not control characters, but can disguise text.
        let is_bidi_control =
            matches!(character, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if is_bidi_control || (character.is_control() && character != '\t') {
            target.extend(character.escape_default());
        } else {
            target.push(character);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sanitize_escapes_and_truncates() {
        assert_eq!(sanitize("a\u{1b}[31m\nb\tc"), "a\\u{1b}[31m\\nb\tc");
        assert_eq!(sanitize("left\u{202e}right"), "left\\u{202e}right");
        let long = sanitize(&"é".repeat(QUOTED_CHARACTERS_MAX + 1));
        assert_eq!(long.chars().count(), QUOTED_CHARACTERS_MAX + 1);
        assert!(long.ends_with('…'));
        assert!(!sanitize(&"é".repeat(QUOTED_CHARACTERS_MAX)).ends_with('…'));
    }

    #[test]
    fn log_line_truncates_at_character_boundary() {
        assert_eq!(log_line("aéé", 3), "aé");
        assert_eq!(log_line("aéé", 4), "aé");
        assert_eq!(log_line("aéé", 100), "aéé");
        assert_eq!(log_line("aéé", 0), "");
        assert_eq!(log_line("one\ntwo", 100), "one\\ntwo");
    }
}
