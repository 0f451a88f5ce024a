//! Parses and answers read-only queries.

use crate::keys::{self, DEAD, MESSAGE, READY};
use crate::record::{Message, QueueRecord};
use quorate_guest::StoreView;
use words::{Word, format_word, parse_number};

/// The default and maximum number of listed messages. The maximum also applies to the list of queues.
pub(crate) const LIST_LIMIT_DEFAULT: u64 = 10;
pub(crate) const LIST_LIMIT_MAX: u64 = 1000;

/// The size limit of a list reply. The line that reaches the limit is the last one.
pub(crate) const LIST_BYTES_MAX: usize = 256 * 1024;

/// The query syntax, listed in the rejection of a malformed query.
const USAGE: &str = "`depth QUEUE`, `peek QUEUE [LIMIT]`, `dead QUEUE [LIMIT]`, `queues`";

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Query<'text> {
    Depth {
        queue: Word<'text>,
    },
    /// Lists the ready messages or the dead letters, depending on `prefix`.
    Messages {
        queue: Word<'text>,
        prefix: u8,
        limit: u64,
    },
    Queues,
}

impl<'text> Query<'text> {
    pub(crate) fn parse(line: &'text [u8]) -> Result<Self, String> {
        let words = words::split(line)?;
        let (verb, parameters) =
            words.split_first().map_or((&b""[..], &[][..]), |(verb, rest)| (&**verb, rest));
        match (verb, parameters) {
            (b"depth", [queue]) => Ok(Self::Depth { queue: queue.clone() }),
            (b"peek" | b"dead", [queue, rest @ ..]) if rest.len() <= 1 => Ok(Self::Messages {
                queue: queue.clone(),
                prefix: if verb == b"dead" { DEAD } else { READY },
                limit: rest.first().map_or(Ok(LIST_LIMIT_DEFAULT), |limit| parse_limit(limit))?,
            }),
            (b"queues", []) => Ok(Self::Queues),
            _ => Err(format!("unknown query `{}`; expected one of {USAGE}", format_word(verb))),
        }
    }

    pub(crate) fn name(&self) -> Option<&[u8]> {
        match self {
            Self::Depth { queue } | Self::Messages { queue, .. } => Some(queue),
            Self::Queues => None,
        }
    }

    pub(crate) fn answer(&self, store: &StoreView) -> Result<String, String> {
        match self {
            Self::Depth { queue } => {
                let record = store.get(keys::queue(queue)).and_then(|bytes| QueueRecord::decode(&bytes));
                Ok(format_depth(&record.unwrap_or_default()))
            }
            Self::Messages { queue, prefix, limit } => {
                let limit = usize::try_from(*limit).unwrap_or(usize::MAX);
                let found = store.prefix(keys::message_prefix(*prefix, queue)).take(limit);
                Ok(join_lines(found.filter_map(|pair| {
                    let id = keys::decode_u64(&pair.key);
                    let message = Message::decode(&store.get(keys::message_key(MESSAGE, queue, id))?)?;
                    Some(format!("{id} {} {}", message.deliveries, format_word(&message.payload)))
                })))
            }
            Self::Queues => {
                let found =
                    store.prefix(keys::QUEUE).take(usize::try_from(LIST_LIMIT_MAX).unwrap_or(usize::MAX));
                Ok(join_lines(found.filter_map(|pair| {
                    let name = pair.key.strip_prefix(keys::QUEUE)?;
                    Some(format!(
                        "{} {}",
                        format_word(name),
                        format_depth(&QueueRecord::decode(&pair.value)?)
                    ))
                })))
            }
        }
    }
}

fn format_depth(record: &QueueRecord) -> String {
    format!("ready {} hidden {} dead {}", record.ready, record.hidden, record.dead)
}

fn parse_limit(word: &[u8]) -> Result<u64, String> {
    match parse_number(word)? {
        limit @ 1..=LIST_LIMIT_MAX => Ok(limit),
        limit => Err(format!("the limit must be from 1 to {LIST_LIMIT_MAX} messages, not {limit}")),
    }
}

fn join_lines(items: impl Iterator<Item = String>) -> String {
    let mut text = String::new();
    for line in items {
        if text.len() >= LIST_BYTES_MAX {
            break;
        }
        if !text.is_empty() {
            text.push('\n');
        }
        text.push_str(&line);
    }
    text
}
