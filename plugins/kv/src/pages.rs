//! Answers the queries with which clients read across ranges. Each reply tells the client where to continue.

use crate::{
    keys,
    layout::{self, Interval},
    query::SCAN_BYTES_MAX,
};
use quorate_guest::{Host, StoreView};
use words::Word;

/// Returns whether `value` must wait for the next reply. Quoting can quadruple its size, so a large value is
/// returned alone.
fn is_full(reply: &str, value: &[u8]) -> bool {
    !reply.is_empty() && reply.len() + value.len() > SCAN_BYTES_MAX
}

/// Returns a line for each key: its value, nothing if it is missing, or [`layout::SKIPPED`].
pub(crate) fn local_get(host: &Host, store: &StoreView, keys: &[Word<'_>]) -> String {
    let (bounds, mut reply, mut has_space) = (host.bounds(), String::new(), true);
    for key in keys {
        if !has_space || !bounds.contains(&host.position_of(key)) {
            reply.push_str(layout::SKIPPED);
        } else if let Some(value) = store.get(keys::entry(&layout::slot(store, key))) {
            has_space = !is_full(&reply, &value);
            if has_space { words::write(&value, &mut reply) } else { reply.push_str(layout::SKIPPED) }
        }
        reply.push('\n');
    }
    reply.pop();
    reply
}

/// A query for the first or last pairs of an interval.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Page<'text> {
    pub(crate) start: Word<'text>,
    pub(crate) end: Word<'text>,
    pub(crate) limit: u32,
    pub(crate) reverse: bool,
    pub(crate) keys_only: bool,
}

impl Page<'_> {
    pub(crate) fn read(&self, host: &Host, store: &StoreView) -> Result<String, String> {
        let interval = Interval::clip(host, &self.start, &self.end, self.reverse)?;
        let (start, end) = interval.store_bounds(keys::ENTRY);
        let pairs = store.range(start, Some(&end)).page(self.limit + 1);
        let (mut reply, mut next, mut bytes_read) = (String::new(), interval.border, 0);
        for (count, pair) in (0..).zip(if self.reverse { pairs.reversed() } else { pairs }) {
            let key = keys::entry_slot(&pair.key);
            // `bytes_read` includes the values that `keys_only` omits from the reply, because reading them
            // costs fuel.
            if count == self.limit || is_full(&reply, &pair.value) || bytes_read > SCAN_BYTES_MAX {
                // An interval's end is exclusive, so a reverse scan continues at the key's successor.
                next = Some(if self.reverse { [key, &[0]].concat() } else { key.to_vec() });
                break;
            }
            bytes_read += pair.value.len();
            words::write(key, &mut reply);
            if !self.keys_only {
                reply.push(' ');
                words::write(&pair.value, &mut reply);
            }
            reply.push('\n');
        }
        match next {
            Some(next) => reply.push_str(&layout::continuation_line(&next)),
            None => drop(reply.pop()),
        }
        Ok(reply)
    }
}
