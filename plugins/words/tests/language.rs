//! Tests of parsing and formatting words.

#![allow(clippy::unwrap_used, reason = "a test")]

use words::{format_word, split, split_commands};

fn words(line: &str) -> Vec<String> {
    split(line.as_bytes()).unwrap().iter().map(|word| word.escape_ascii().to_string()).collect()
}

fn parse_error(line: &str) -> String {
    split(line.as_bytes()).unwrap_err()
}

#[test]
fn any_whitespace_separates_words() {
    assert_eq!(words(" a  b\tc\r\nd "), ["a", "b", "c", "d"]);
    assert!(words("").is_empty());
    assert!(words(" \n").is_empty());
}

#[test]
fn quoted_word_keeps_spaces_and_may_be_empty() {
    assert_eq!(words("\"a b\" \"\" c"), ["a b", "", "c"]);
    assert_eq!(words("\" a \""), [" a "]);
}

#[test]
fn each_escape_decodes_to_one_byte() {
    assert_eq!(split(br#""\"\\\n\r\t\x00\xfF""#).unwrap(), [b"\"\\\n\r\t\0\xff".as_slice()]);
    assert_eq!(words(r#""a\"b\\""#), [r#"a\"b\\"#]);
}

#[test]
fn backslash_outside_quotes_is_literal() {
    assert_eq!(split(br"C:\new").unwrap(), [br"C:\new".as_slice()]);
}

#[test]
fn malformed_input_is_rejected_with_reason() {
    assert_eq!(parse_error("put a \"b"), "missing closing quote");
    assert_eq!(parse_error(r#""a\""#), "missing closing quote");
    assert!(parse_error("a\"b").starts_with("unexpected quote inside a word"));
    assert!(parse_error("\"a\"b").starts_with("a closing quote must be followed by a space"));
    assert!(parse_error(r#""\q""#).starts_with("unknown escape \\q"));
    for line in [r#""\x4""#, r#""\xg0""#, r#""\x"#, r#""\x+1""#] {
        assert!(parse_error(line).contains("two hexadecimal digits"), "{line}: {}", parse_error(line));
    }
}

#[test]
fn words_are_quoted_only_when_necessary() {
    for (word, text) in [
        (&b"plain"[..], "plain"),
        (b"C:\\new", "C:\\new"),
        ("größe".as_bytes(), "größe"),
        (b"a#b", "a#b"),
        (b"", "\"\""),
        (b"a b", "\"a b\""),
        (b"say \"hi\"", r#""say \"hi\"""#),
        (b"a\nb\\c", r#""a\nb\\c""#),
        (b"#a", "\"#a\""),
        (b"\0\x7f\xff", r#""\x00\x7f\xff""#),
        ("a\u{85}".as_bytes(), r#""a\xc2\x85""#),
    ] {
        assert_eq!(format_word(word), text);
    }
}

#[test]
fn every_two_byte_word_round_trips() {
    for word in (0..=u16::MAX).map(u16::to_be_bytes) {
        let line = format!("{} x", format_word(&word));
        assert_eq!(split(line.as_bytes()).unwrap(), [&word[..], b"x"], "{line}");
    }
}

#[test]
fn standalone_semicolon_separates_commands() {
    let commands = |line: &str| -> Vec<Vec<String>> {
        let commands = split_commands(line.as_bytes()).unwrap();
        let text = |word: words::Word<'_>| word.escape_ascii().to_string();
        commands.into_iter().map(|words| words.into_iter().map(text).collect()).collect()
    };
    assert_eq!(commands("a b ; c"), [vec!["a", "b"], vec!["c"]]);
    assert_eq!(
        commands("a; \";\" b"),
        [["a;", ";", "b"]],
        "a `;` inside a word or in quotes does not separate commands"
    );
    assert_eq!(commands(" ; "), [Vec::<String>::new(), vec![]]);
    assert_eq!(format_word(b";"), "\";\"");
}

#[test]
fn only_whitespace_and_quotes_are_special_at_any_offset_in_a_word() {
    for (byte, offset) in (0..=u8::MAX).flat_map(|byte| (1..80).map(move |offset| (byte, offset))) {
        let mut line = [b'x'; 81];
        line[offset] = byte;
        let words = split(&line).map(|words| words.iter().map(|word| word.len()).collect::<Vec<_>>());
        match byte {
            b'"' => assert!(words.is_err(), "at {offset}"),
            _ if byte.is_ascii_whitespace() => assert_eq!(words.unwrap(), [offset, 80 - offset]),
            _ => assert_eq!(words.unwrap(), [81], "{byte} at {offset}"),
        }
    }
}
