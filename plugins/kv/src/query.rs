//! Parses and answers read-only queries.

use crate::pages::{self, Page};
use crate::{keys, layout, leaders};
use quorate_guest::{Host, Reply, StoreView};
use words::Word;

/// The default number of pairs that a scan returns.
pub(crate) const SCAN_PAIRS_DEFAULT: u32 = 100;

/// The maximum number of pairs that a scan returns.
pub(crate) const SCAN_PAIRS_MAX: u32 = 1000;

/// A scan stops after the pair that takes its reply to this size.
pub(crate) const SCAN_BYTES_MAX: usize = 256 * 1024;

/// The query syntax, listed in the rejection of a malformed query.
const USAGE: &str = "`get KEY`, `multi-get KEY ...`, `scan PREFIX [LIMIT [AFTER]]`, \
    `reverse-scan PREFIX [LIMIT [BEFORE]]`, `sequence NAME`, `leaders`, `contains KEY`, `deadline KEY`, \
    `local-get KEY ...`, `range START END [LIMIT [keys]]`, `reverse-range START END [LIMIT [keys]]`";

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Query<'text> {
    Get { key: Word<'text> },
    MultiGet { keys: Vec<Word<'text>> },
    Contains { key: Word<'text> },
    Deadline { key: Word<'text> },
    LocalGet { keys: Vec<Word<'text>> },
    Page(Page<'text>),
    Scan(Scan<'text>),
    Sequence { name: Word<'text> },
    Leaders,
}

/// The parameters of a prefix scan.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Scan<'text> {
    prefix: Word<'text>,
    limit: u32,
    /// The last key of the previous page. The scan resumes after it.
    last_key: Option<Word<'text>>,
    reverse: bool,
}

impl<'text> Query<'text> {
    pub(crate) fn parse(line: &'text [u8]) -> Result<Self, String> {
        let words = words::split(line)?;
        let (name, parameters) =
            words.split_first().map_or((&b""[..], &[][..]), |(name, rest)| (&**name, rest));
        match (name, parameters) {
            (b"get", [key]) => {
                keys::check_key(key)?;
                Ok(Self::Get { key: key.clone() })
            }
            (b"multi-get", [_, ..]) => {
                parameters.iter().try_for_each(|key| keys::check_key(key))?;
                Ok(Self::MultiGet { keys: parameters.to_vec() })
            }
            (b"scan" | b"reverse-scan", [prefix, rest @ ..]) if rest.len() <= 2 => Ok(Self::Scan(Scan {
                prefix: prefix.clone(),
                limit: rest.first().map_or(Ok(SCAN_PAIRS_DEFAULT), |limit| parse_scan_limit(limit))?,
                last_key: rest.get(1).cloned(),
                reverse: name == b"reverse-scan",
            })),
            (b"sequence", [name]) => {
                keys::check_key(name)?;
                Ok(Self::Sequence { name: name.clone() })
            }
            (b"contains", [key]) => keys::check_key(key).map(|()| Self::Contains { key: key.clone() }),
            (b"deadline", [key]) => keys::check_key(key).map(|()| Self::Deadline { key: key.clone() }),
            (b"local-get", [_, ..]) => {
                parameters.iter().try_for_each(|key| keys::check_key(key))?;
                Ok(Self::LocalGet { keys: parameters.to_vec() })
            }
            (b"range" | b"reverse-range", [start, end, rest @ ..])
                if rest.len() <= 1 || rest[1..] == [&b"keys"[..]] =>
            {
                Ok(Self::Page(Page {
                    start: start.clone(),
                    end: end.clone(),
                    limit: rest.first().map_or(Ok(SCAN_PAIRS_DEFAULT), |limit| parse_scan_limit(limit))?,
                    reverse: name == b"reverse-range",
                    keys_only: rest.len() == 2,
                }))
            }
            (b"leaders", []) => Ok(Self::Leaders),
            _ => Err(format!("unknown query `{}`; expected one of {USAGE}", words::format_word(name))),
        }
    }

    pub(crate) fn answer(&self, host: &Host, store: &StoreView) -> Result<Reply, String> {
        match self {
            Self::Get { key } => {
                let value = read_row(host, store, keys::entry, key)?;
                value.map(Reply::from).ok_or_else(|| format!("{} has no value", words::format_word(key)))
            }
            Self::MultiGet { keys } => Ok(multi_get(host, store, keys)?.into()),
            Self::Contains { key } => {
                Ok(read_row(host, store, keys::entry, key)?.is_some().to_string().into())
            }
            Self::Deadline { key } => {
                let deadline = read_row(host, store, keys::deadline, key)?;
                Ok(deadline.map(|at_ms| keys::decode_u64(&at_ms).to_string()).unwrap_or_default().into())
            }
            Self::LocalGet { keys } => Ok(pages::local_get(host, store, keys).into()),
            Self::Page(page) => page.read(host, store).map(Reply::from),
            Self::Scan(scan) => {
                let offset = layout::key_offset(host, store);
                if offset > 0 && !scan.prefix.is_empty() {
                    layout::require_order(host)?;
                }
                Ok(scan.run(store, offset).into())
            }
            Self::Sequence { name } => {
                let last =
                    read_row(host, store, keys::sequence, name)?.map_or(0, |last| keys::decode_u64(&last));
                Ok(last.to_string().into())
            }
            Self::Leaders => Ok(leaders::format_history(store).into()),
        }
    }
}

/// Reads a key's row, and fails if the key belongs to another range. Ownership is checked only if the row is
/// missing, because a range stores no keys of other ranges.
fn read_row(
    host: &Host,
    store: &StoreView,
    row_key: fn(&[u8]) -> Vec<u8>,
    key: &[u8],
) -> Result<Option<Vec<u8>>, String> {
    match store.get(row_key(&layout::slot(store, key))) {
        None if !layout::owns(host, key) => Err(layout::outside_range_error(key)),
        value => Ok(value),
    }
}

fn parse_scan_limit(word: &[u8]) -> Result<u32, String> {
    let limit = words::parse_number(word)?;
    u32::try_from(limit)
        .ok()
        .filter(|limit| (1..=SCAN_PAIRS_MAX).contains(limit))
        .ok_or_else(|| format!("the scan limit must be from 1 to {SCAN_PAIRS_MAX}, not {limit}"))
}

/// Returns one line per key: the key and its value, or only the key if it is missing.
fn multi_get(host: &Host, store: &StoreView, keys: &[Word<'_>]) -> Result<String, String> {
    let mut text = String::new();
    for key in keys {
        if !text.is_empty() {
            text.push('\n');
        }
        words::write(key, &mut text);
        if let Some(value) = read_row(host, store, keys::entry, key)? {
            text.push(' ');
            words::write(&value, &mut text);
        }
    }
    Ok(text)
}

impl Scan<'_> {
    /// Returns one line per pair. If more pairs remain, a last line holds the query for the next page.
    fn run(&self, store: &StoreView, key_offset: usize) -> String {
        let (start, end) = self.range(store);
        // Reading one pair beyond the limit shows whether more remain.
        let range = store.range(&start, Some(&end)).page(self.limit.saturating_add(1));
        let range = if self.reverse { range.reversed() } else { range };
        let mut text = String::new();
        let mut last: Option<Vec<u8>> = None;
        for (index, pair) in (0..=self.limit).zip(range) {
            if let Some(last) = &last
                && (index == self.limit || text.len() >= SCAN_BYTES_MAX)
            {
                let name = if self.reverse { "reverse-scan" } else { "scan" };
                let (prefix, last) = (words::format_word(&self.prefix), words::format_word(last));
                text.push_str(&format!("\n# more: {name} {prefix} {} {last}", self.limit));
                break;
            }
            if last.is_some() {
                text.push('\n');
            }
            let key = &keys::entry_slot(&pair.key)[key_offset..];
            words::write(key, &mut text);
            text.push(' ');
            words::write(&pair.value, &mut text);
            last = Some(key.to_vec());
        }
        text
    }

    /// Returns the half-open interval of store keys to scan.
    fn range(&self, store: &StoreView) -> (Vec<u8>, Vec<u8>) {
        let (start, end) = (keys::entry(&self.prefix), prefix_end(&self.prefix));
        match self.last_key.as_deref().map(|last| keys::entry(&layout::slot(store, last))) {
            Some(last) if self.reverse => (start, last.min(end)),
            // The successor of a key is that key followed by a zero byte.
            Some(last) => (start.max([&last[..], &[0]].concat()), end),
            None => (start, end),
        }
    }
}

/// Returns the smallest store key that sorts after every entry with this prefix.
fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = keys::entry(prefix);
    // The `ENTRY` prefix is less than `u8::MAX`, so the loop never empties the key.
    while end.last() == Some(&u8::MAX) {
        end.pop();
    }
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    end
}
