//! Parses and formats the human-readable text syntax that plugins use for commands, queries and replies.
//!
//! Words are separated by spaces, tabs and line breaks. A word is written in double quotes if it contains a
//! separator, a double quote, a control character or invalid UTF-8, or if it is empty, begins with `#`, or is
//! `;`. Inside quotes, `\"`, `\\`, `\n`, `\r`, `\t` and `\xNN` (two hexadecimal digits, any byte) each stand
//! for one byte. Outside quotes, a backslash is literal.

use std::borrow::Cow;

/// A parsed word, with its quotes removed and its escapes resolved.
pub type Word<'text> = Cow<'text, [u8]>;

/// The unquoted word that separates the commands of a batch.
const COMMAND_SEPARATOR: &[u8] = b";";

/// Splits a line into words.
///
/// # Errors
/// If a quote or an escape is malformed.
pub fn split(line: &[u8]) -> Result<Vec<Word<'_>>, String> {
    let mut words = Vec::new();
    for_each_word(line, |word, _| words.push(word))?;
    Ok(words)
}

/// Splits a batch into commands, and each command into words. An unquoted `;` word separates the commands; a
/// quoted one is an ordinary word.
///
/// # Errors
/// If a quote or an escape is malformed.
pub fn split_commands(line: &[u8]) -> Result<Vec<Vec<Word<'_>>>, String> {
    let mut commands = vec![Vec::new()];
    for_each_word(line, |word, is_quoted| match commands.last_mut() {
        Some(command) if is_quoted || *word != *COMMAND_SEPARATOR => command.push(word),
        _ => commands.push(Vec::new()),
    })?;
    Ok(commands)
}

/// Calls `visit` with each word of a line, and with whether the word was quoted.
fn for_each_word<'text>(line: &'text [u8], mut visit: impl FnMut(Word<'text>, bool)) -> Result<(), String> {
    let mut rest = line.trim_ascii_start();
    while let Some(first) = rest.first() {
        let is_quoted = *first == b'"';
        let (word, remainder) = if is_quoted { parse_quoted(&rest[1..])? } else { parse_unquoted(rest)? };
        if remainder.first().is_some_and(|byte| !byte.is_ascii_whitespace()) {
            return Err(
                "a closing quote must be followed by a space: for a quote inside a word, write \\\" in \
                 quotes"
                    .into(),
            );
        }
        visit(word, is_quoted);
        rest = remainder.trim_ascii_start();
    }
    Ok(())
}

fn parse_unquoted(text: &[u8]) -> Result<(Word<'_>, &[u8]), String> {
    let ordinary = ordinary_prefix_len(text);
    let ends_word = |byte: &u8| byte.is_ascii_whitespace() || *byte == b'"';
    let end = text[ordinary..].iter().position(ends_word).map_or(text.len(), |end| ordinary + end);
    let (word, remainder) = text.split_at(end);
    if remainder.first() == Some(&b'"') {
        return Err(
            "unexpected quote inside a word: put the whole word in quotes, and write the quote as \\\""
                .into(),
        );
    }
    Ok((Cow::Borrowed(word), remainder))
}

/// Returns the length of a prefix of `text` that certainly contains no whitespace or quotes. Values are long,
/// and each byte check and loop iteration costs fuel, so this checks 32 bytes per iteration, and then 8.
fn ordinary_prefix_len(text: &[u8]) -> usize {
    const ONE_PER_BYTE: u64 = u64::from_ne_bytes([1; 8]);
    // The result is nonzero if any byte's value is at most that of `"` (0x22), which includes whitespace: the
    // subtraction then sets a high bit that was clear.
    let low_bytes = |chunk: &[u8; 8]| {
        let bytes = u64::from_le_bytes(*chunk);
        bytes.wrapping_sub(ONE_PER_BYTE * u64::from(b'"' + 1)) & !bytes & (ONE_PER_BYTE << 7)
    };
    let (chunks, _) = text.as_chunks();
    let (blocks, _) = chunks.as_chunks::<4>();
    let is_ordinary = |block: &&[[u8; 8]; 4]| block.iter().map(low_bytes).fold(0, |all, low| all | low) == 0;
    let first = 4 * blocks.iter().take_while(is_ordinary).count();
    8 * (first + chunks[first..].iter().take_while(|chunk| low_bytes(chunk) == 0).count())
}

/// Parses a quoted word from `text`, which starts after the opening quote. Returns the word and the remaining
/// input.
fn parse_quoted(text: &[u8]) -> Result<(Word<'_>, &[u8]), String> {
    let mut word = Vec::new();
    let mut rest = text;
    loop {
        let special = rest.iter().position(|byte| matches!(byte, b'"' | b'\\'));
        let special = special.ok_or("missing closing quote")?;
        // Most values contain no escapes, and are borrowed instead of copied.
        if rest[special] == b'"' && word.is_empty() {
            return Ok((Cow::Borrowed(&rest[..special]), &rest[special + 1..]));
        }
        word.extend_from_slice(&rest[..special]);
        if rest[special] == b'"' {
            return Ok((Cow::Owned(word), &rest[special + 1..]));
        }
        let (byte, remainder) = parse_escape(&rest[special + 1..])?;
        word.push(byte);
        rest = remainder;
    }
}

/// Parses the escape sequence after a backslash. Returns its byte and the remaining input.
fn parse_escape(text: &[u8]) -> Result<(u8, &[u8]), String> {
    let unknown = || {
        let letter = text.first().map(|byte| byte.escape_ascii().to_string()).unwrap_or_default();
        format!("unknown escape \\{letter}: expected one of \\\" \\\\ \\n \\r \\t and \\xNN")
    };
    match text {
        [byte @ (b'"' | b'\\'), remainder @ ..] => Ok((*byte, remainder)),
        [b'n', remainder @ ..] => Ok((b'\n', remainder)),
        [b'r', remainder @ ..] => Ok((b'\r', remainder)),
        [b't', remainder @ ..] => Ok((b'\t', remainder)),
        [b'x', high, low, remainder @ ..] => {
            let digit = |byte: u8| char::from(byte).to_digit(16).and_then(|digit| u8::try_from(digit).ok());
            let (high, low) =
                digit(*high).zip(digit(*low)).ok_or_else(|| "\\x takes two hexadecimal digits".to_owned())?;
            Ok((high * 16 + low, remainder))
        }
        [b'x', ..] => Err("\\x takes two hexadecimal digits".into()),
        _ => Err(unknown()),
    }
}

/// Appends a word to `output` so that [`split`] reads it back. The word is quoted only if necessary.
pub fn write(word: &[u8], output: &mut String) {
    if let Some(text) = plain_text(word) {
        output.push_str(text);
        return;
    }
    output.push('"');
    for chunk in word.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' => output.push_str("\\\""),
                '\\' => output.push_str("\\\\"),
                '\n' => output.push_str("\\n"),
                '\r' => output.push_str("\\r"),
                '\t' => output.push_str("\\t"),
                control if control.is_control() => {
                    control.encode_utf8(&mut [0; 4]).bytes().for_each(|byte| write_byte(byte, output));
                }
                other => output.push(other),
            }
        }
        chunk.invalid().iter().for_each(|byte| write_byte(*byte, output));
    }
    output.push('"');
}

/// Returns the word as text if it needs no quotes.
fn plain_text(word: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(word).ok()?;
    let special =
        |character: char| character == '"' || character.is_ascii_whitespace() || character.is_control();
    (!text.is_empty() && text != ";" && !text.starts_with('#') && !text.contains(special)).then_some(text)
}

fn write_byte(byte: u8, output: &mut String) {
    const DIGITS: [char; 16] =
        ['0', '1', '2', '3', '4', '5', '6', '7', '8', '9', 'a', 'b', 'c', 'd', 'e', 'f'];
    output.push_str("\\x");
    output.push(DIGITS[usize::from(byte >> 4)]);
    output.push(DIGITS[usize::from(byte & 15)]);
}

/// Formats a word as text, quoted only if necessary.
#[must_use]
pub fn format_word(word: &[u8]) -> String {
    let mut text = String::new();
    write(word, &mut text);
    text
}

/// Parses a word as a decimal `u64`.
///
/// # Errors
/// If the word is empty, contains anything but digits, or is out of range.
pub fn parse_number(word: &[u8]) -> Result<u64, String> {
    // `str::parse` also accepts a leading plus sign, which this syntax does not allow.
    let is_all_digits = word.iter().all(u8::is_ascii_digit);
    let text = std::str::from_utf8(word).ok().filter(|_| is_all_digits);
    text.and_then(|text| text.parse().ok())
        .ok_or_else(|| format!("not a whole number from 0 to {}: {}", u64::MAX, format_word(word)))
}
