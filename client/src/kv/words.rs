//! The text protocol of the included plugins, as described in `plugins/kv/README.md`.

use super::{Error, Result};
use bytes::Bytes;
use std::{str::FromStr, time::Duration};

/// Encodes a command or query.
pub(super) fn line(verb: &str, arguments: &[&[u8]]) -> Vec<u8> {
    let mut line = verb.as_bytes().to_vec();
    for argument in arguments {
        line.reserve(argument.len() + 3);
        line.push(b' ');
        // The plugin parses unquoted words faster.
        if !matches!(*argument, b"" | b";") && argument.iter().all(|byte| *byte > b'"') {
            line.extend_from_slice(argument);
            continue;
        }
        line.push(b'"');
        for &byte in *argument {
            line.extend(matches!(byte, b'"' | b'\\').then_some(b'\\'));
            line.push(byte);
        }
        line.push(b'"');
    }
    line
}

pub(super) fn milliseconds(duration: Duration) -> Vec<u8> {
    duration.as_millis().to_string().into_bytes()
}

/// Splits a reply into lines. An empty reply is one empty line.
pub(super) fn lines(reply: &Bytes) -> impl Iterator<Item = Bytes> {
    reply.split(|byte| *byte == b'\n').map(|line| reply.slice_ref(line))
}

/// Decodes a line of `N` words.
pub(super) fn parse_exact<const N: usize>(line: &Bytes) -> Result<[Bytes; N]> {
    split(line).and_then(|words| words.try_into().ok()).ok_or_else(|| Error::UnexpectedReply(line.clone()))
}

/// Decodes a line that has one word, or is empty.
pub(super) fn parse_optional(line: &Bytes) -> Result<Option<Bytes>> {
    if line.is_empty() { Ok(None) } else { parse_exact(line).map(|[word]| Some(word)) }
}

/// Decodes the key of a line `# more: KEY`. Returns `None` for any other line.
pub(super) fn parse_continuation(line: &Bytes) -> Result<Option<Bytes>> {
    line.strip_prefix(b"# more: ").map_or(Ok(None), |key| parse_optional(&line.slice_ref(key)))
}

pub(super) fn parse<T: FromStr>(word: &Bytes) -> Result<T> {
    let parsed = str::from_utf8(word).ok().and_then(|text| text.parse().ok());
    parsed.ok_or_else(|| Error::UnexpectedReply(word.clone()))
}

fn split(line: &Bytes) -> Option<Vec<Bytes>> {
    let (mut words, mut rest) = (Vec::new(), &line[..]);
    while !rest.is_empty() {
        if let Some(quoted) = rest.strip_prefix(b"\"") {
            let mut bytes = quoted.iter();
            words.push(unquote(&mut bytes)?);
            rest = bytes.as_slice();
        } else {
            let length = rest.iter().position(|byte| *byte == b' ').unwrap_or(rest.len());
            words.push(line.slice_ref(rest.split_off(..length)?));
        }
        rest = rest.trim_ascii_start();
    }
    Some(words)
}

/// Consumes the rest of a quoted word, including the closing quote.
fn unquote(bytes: &mut std::slice::Iter<'_, u8>) -> Option<Bytes> {
    let mut word = Vec::new();
    loop {
        let byte = match *bytes.next()? {
            b'"' => return Some(word.into()),
            b'\\' => match *bytes.next()? {
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'x' => {
                    u8::from_str_radix(str::from_utf8(&[*bytes.next()?, *bytes.next()?]).ok()?, 16).ok()?
                }
                literal => literal,
            },
            literal => literal,
        };
        word.push(byte);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_replies_are_errors() {
        for reply in [r#""open"#, r#""a\"#, r#""\x4""#, r#""\xzz""#, "two words"] {
            assert!(matches!(parse_optional(&Bytes::from(reply)), Err(Error::UnexpectedReply(_))), "{reply}");
        }
    }
}
