//! Parses the counter's text commands and queries.

use std::str;

/// A request that goes through the log and can change the counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    Add(u64),
    Subtract(u64),
    NoteLeader { term: u64 },
    Trap,
}

/// A read-only request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Query {
    Get,
    Leaders,
}

impl Command {
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        match split_words(bytes)?.as_slice() {
            ["add", amount] => Ok(Self::Add(parse_number(amount)?)),
            ["subtract", amount] => Ok(Self::Subtract(parse_number(amount)?)),
            ["note-leader", term] => Ok(Self::NoteLeader { term: parse_number(term)? }),
            ["trap"] => Ok(Self::Trap),
            _ => Err(unknown_request("command", bytes, "`add N`, `subtract N`")),
        }
    }
}

impl Query {
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        match split_words(bytes)?.as_slice() {
            ["get"] => Ok(Self::Get),
            ["leaders"] => Ok(Self::Leaders),
            _ => Err(unknown_request("query", bytes, "`get`, `leaders`")),
        }
    }
}

fn split_words(bytes: &[u8]) -> Result<Vec<&str>, String> {
    let text = str::from_utf8(bytes).map_err(|_| "commands and queries are UTF-8 text".to_owned())?;
    Ok(text.split_ascii_whitespace().collect())
}

fn parse_number(word: &str) -> Result<u64, String> {
    // `parse` also accepts a leading plus sign, which is rejected here so that only digits are valid.
    let is_digits = word.bytes().all(|byte| byte.is_ascii_digit());
    let number = if is_digits { word.parse().ok() } else { None };
    number.ok_or_else(|| format!("not a whole number from 0 to {}: {word}", u64::MAX))
}

fn unknown_request(kind: &str, bytes: &[u8], expected: &str) -> String {
    format!("unknown {kind} `{}`; expected one of {expected}", String::from_utf8_lossy(bytes).trim_ascii())
}
