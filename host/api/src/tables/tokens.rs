//! Encodes cursors as page tokens, each of which is valid for one kind of scan of one group.

use crate::{ApiError, validate};
use bytes::Bytes;
use quorate_schema::browse::{Cursor, Selection};
use quorate_types::{GroupId, decode_hex};

/// The maximum length of a page token, which has a position and a store key in hexadecimal.
const TOKEN_BYTES_MAX: usize = 256 * 1024;

/// The page tokens of one scan. They need no quoting in a shell or a URL.
pub(super) struct PageTokens {
    prefix: String,
}

impl PageTokens {
    pub(super) fn for_list(group: GroupId) -> Self {
        Self { prefix: format!("{}-", group.0) }
    }

    pub(super) fn for_scan(group: GroupId, selection: &Selection) -> Self {
        let Selection { table, index, violations, reverse, .. } = selection;
        let (index, flags) =
            (index.as_deref().unwrap_or_default(), 2 * u8::from(*violations) + u8::from(*reverse));
        Self { prefix: format!("{}.{table}.{index}.{flags}-", group.0) }
    }

    /// Returns the empty token if there is no cursor.
    pub(super) fn encode(&self, cursor: Option<Cursor>) -> String {
        let token = |Cursor { position, key }: Cursor| {
            format!("{}{:x}-{:x}", self.prefix, Bytes::from(position), Bytes::from(key.unwrap_or_default()))
        };
        cursor.map_or_default(token)
    }

    /// Returns `None` for the empty token.
    pub(super) fn decode(&self, token: &str) -> Result<Option<Cursor>, ApiError> {
        if token.is_empty() {
            return Ok(None);
        }
        let cursor = || {
            let rest = token.strip_prefix(&self.prefix).filter(|_| token.len() <= TOKEN_BYTES_MAX)?;
            let (position, key) = rest.split_once('-')?;
            let (position, key) = (decode_hex(position).ok()?, decode_hex(key).ok()?);
            Some(Cursor { position: position.to_vec(), key: (!key.is_empty()).then(|| key.to_vec()) })
        };
        let detail = "expected the cursor of an earlier page of the same group, table, index and direction";
        cursor().map(Some).ok_or_else(|| validate::invalid("page_token", detail))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_accepted_only_by_the_scan_that_issued_it() {
        let scan = Selection {
            table: "orders".to_owned(),
            index: Some("byCode".to_owned()),
            ..Selection::default()
        };
        let tokens = PageTokens::for_scan(GroupId(7), &scan);
        for key in [None, Some(vec![0xfe, 1, 0])] {
            let cursor = Some(Cursor { position: vec![0, 0xff], key });
            let token = tokens.encode(cursor.clone());
            assert_eq!(tokens.decode(&token).unwrap(), cursor);
            for other in [
                PageTokens::for_list(GroupId(7)),
                PageTokens::for_scan(GroupId(8), &scan),
                PageTokens::for_scan(GroupId(7), &Selection { table: "rows".to_owned(), ..scan.clone() }),
                PageTokens::for_scan(GroupId(7), &Selection { index: None, ..scan.clone() }),
                PageTokens::for_scan(GroupId(7), &Selection { violations: true, ..scan.clone() }),
                PageTokens::for_scan(GroupId(7), &Selection { reverse: true, ..scan.clone() }),
            ] {
                assert!(other.decode(&token).is_err(), "{} accepts {token}", other.prefix);
            }
            for suffix in ["0", "é", "-", &"00".repeat(TOKEN_BYTES_MAX / 2)] {
                assert!(tokens.decode(&format!("{token}{suffix}")).is_err());
            }
        }
        assert_eq!(tokens.decode(&tokens.encode(None)).unwrap(), None);
    }
}
