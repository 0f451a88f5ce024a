//! Parses and validates text commands.

use crate::{expiry, import::Import, keys};
use words::Word;

/// The command syntax, listed in the rejection of a malformed command.
const USAGE: &str = "`put KEY VALUE`, `create KEY VALUE`, `cas KEY OLD NEW`, `swap KEY VALUE`, \
    `merge KEY VALUE [SEPARATOR]`, `delete KEY`, `delete-range START END`, `allocate NAME COUNT`, \
    `reset NAME`, `put-if-absent KEY VALUE`, `expect KEY [VALUE]`, `put-expiring KEY VALUE TTL-MS`, \
    `expire KEY TTL-MS`, `persist KEY`, `batch COMMAND ; COMMAND ...`, `local-batch COMMAND ; COMMAND ...`, \
    `local-delete-range START END`";

/// A parsed command.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Command<'text> {
    /// Changes that are applied atomically. If `is_local` is set, changes whose keys belong to other ranges
    /// are skipped.
    Batch {
        changes: Vec<Change<'text>>,
        is_local: bool,
    },
    LocalDeleteRange {
        start: Word<'text>,
        end: Word<'text>,
    },
    Change(Change<'text>),
    Import(Import<'text>),
    NoteLeader {
        term: u64,
    },
}

/// An operation that can be sent alone or as part of a batch.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Change<'text> {
    Put { key: Word<'text>, value: Word<'text> },
    Create { key: Word<'text>, value: Word<'text> },
    CompareAndSwap { key: Word<'text>, old: Word<'text>, new: Word<'text> },
    Swap { key: Word<'text>, value: Word<'text> },
    Merge { key: Word<'text>, value: Word<'text>, separator: Word<'text> },
    PutIfAbsent { key: Word<'text>, value: Word<'text> },
    PutExpiring { key: Word<'text>, value: Word<'text>, ttl_ms: u64 },
    Expire { key: Word<'text>, ttl_ms: Option<u64> },
    Expect { key: Word<'text>, value: Option<Word<'text>> },
    Delete { key: Word<'text> },
    DeleteRange { start: Word<'text>, end: Word<'text> },
    Allocate { name: Word<'text>, count: u64 },
    Reset { name: Word<'text> },
}

impl<'text> Command<'text> {
    pub(crate) fn parse(line: &'text [u8]) -> Result<Self, String> {
        let line = line.trim_ascii_start();
        let local = line.strip_prefix(b"local-");
        if let Some(commands) = local.unwrap_or(line).strip_prefix(b"batch")
            && commands.first().is_none_or(u8::is_ascii_whitespace)
        {
            return Ok(Self::Batch { changes: parse_batch(commands)?, is_local: local.is_some() });
        }
        if let Some(rows) = line.strip_prefix(b"import ") {
            return Import::parse(rows).map(Self::Import);
        }
        match words::split(line)?.as_slice() {
            [name, term] if **name == *b"note-leader" => {
                Ok(Self::NoteLeader { term: words::parse_number(term)? })
            }
            [name, start, end] if **name == *b"local-delete-range" => {
                Ok(Self::LocalDeleteRange { start: start.clone(), end: end.clone() })
            }
            words => Change::parse(words).map(Self::Change),
        }
    }
}

fn parse_batch(commands: &[u8]) -> Result<Vec<Change<'_>>, String> {
    let commands = words::split_commands(commands)?.into_iter().enumerate().map(|(index, words)| {
        Change::parse(&words).map_err(|error| format!("command {} of the batch: {error}", index + 1))
    });
    commands.collect()
}

impl<'text> Change<'text> {
    fn parse(words: &[Word<'text>]) -> Result<Self, String> {
        let (name, parameters) =
            words.split_first().map_or((&b""[..], &[][..]), |(name, rest)| (&**name, rest));
        let change = match (name, parameters) {
            (b"put", [key, value]) => Self::Put { key: key.clone(), value: value.clone() },
            (b"create", [key, value]) => Self::Create { key: key.clone(), value: value.clone() },
            (b"cas", [key, old, new]) => {
                Self::CompareAndSwap { key: key.clone(), old: old.clone(), new: new.clone() }
            }
            (b"swap", [key, value]) => Self::Swap { key: key.clone(), value: value.clone() },
            (b"merge", [key, value]) => {
                Self::Merge { key: key.clone(), value: value.clone(), separator: Word::default() }
            }
            (b"merge", [key, value, separator]) => {
                Self::Merge { key: key.clone(), value: value.clone(), separator: separator.clone() }
            }
            (b"put-if-absent", [key, value]) => Self::PutIfAbsent { key: key.clone(), value: value.clone() },
            (b"put-expiring", [key, value, ttl]) => {
                Self::PutExpiring { key: key.clone(), value: value.clone(), ttl_ms: expiry::parse_ttl(ttl)? }
            }
            (b"expire", [key, ttl]) => {
                Self::Expire { key: key.clone(), ttl_ms: Some(expiry::parse_ttl(ttl)?) }
            }
            (b"persist", [key]) => Self::Expire { key: key.clone(), ttl_ms: None },
            (b"expect", [key] | [key, _]) => {
                Self::Expect { key: key.clone(), value: parameters.get(1).cloned() }
            }
            (b"delete", [key]) => Self::Delete { key: key.clone() },
            (b"delete-range", [start, end]) => Self::DeleteRange { start: start.clone(), end: end.clone() },
            (b"allocate", [name, count]) => {
                Self::Allocate { name: name.clone(), count: words::parse_number(count)? }
            }
            (b"reset", [name]) => Self::Reset { name: name.clone() },
            (
                b"put" | b"create" | b"cas" | b"swap" | b"merge" | b"put-if-absent" | b"put-expiring",
                [_, _, _, ..],
            ) => {
                return Err(format!(
                    "too many words: put a value with spaces in quotes; expected one of {USAGE}"
                ));
            }
            _ => {
                return Err(format!(
                    "unknown command `{}`; expected one of {USAGE}",
                    words::format_word(name)
                ));
            }
        };
        change.validate()?;
        Ok(change)
    }

    /// The key that determines which range handles this change.
    pub(crate) fn key(&self) -> &[u8] {
        match self {
            Self::Put { key, .. }
            | Self::Create { key, .. }
            | Self::CompareAndSwap { key, .. }
            | Self::Swap { key, .. }
            | Self::Merge { key, .. }
            | Self::PutIfAbsent { key, .. }
            | Self::PutExpiring { key, .. }
            | Self::Expire { key, .. }
            | Self::Expect { key, .. }
            | Self::Delete { key }
            | Self::DeleteRange { start: key, .. }
            | Self::Allocate { name: key, .. }
            | Self::Reset { name: key } => key,
        }
    }

    pub(crate) fn sets_deadline(&self) -> bool {
        matches!(self, Self::PutExpiring { .. } | Self::Expire { ttl_ms: Some(_), .. })
    }

    fn validate(&self) -> Result<(), String> {
        match self {
            Self::Put { key, value }
            | Self::Create { key, value }
            | Self::PutIfAbsent { key, value }
            | Self::PutExpiring { key, value, .. }
            | Self::Swap { key, value }
            | Self::CompareAndSwap { key, new: value, .. }
            | Self::Merge { key, value, .. } => {
                keys::check_key(key)?;
                keys::check_value(value)
            }
            Self::Delete { key: name }
            | Self::Expire { key: name, .. }
            | Self::Expect { key: name, .. }
            | Self::Allocate { name, .. }
            | Self::Reset { name } => keys::check_key(name),
            // The bounds of an interval are not stored as keys, so they may be empty.
            Self::DeleteRange { start, end } => [start, end]
                .into_iter()
                .filter(|key| !key.is_empty())
                .try_for_each(|key| keys::check_key(key)),
        }
    }
}
