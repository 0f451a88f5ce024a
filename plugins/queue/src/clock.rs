//! Tracks the state that all queues of a group share: the timer and the cursor into the index of visibility
//! deadlines.

use crate::keys;

/// The timer and deadline cursor that all queues share. Encoded as `deadline_cursor`, followed by `timer_ms`
/// as a big-endian `u64`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Clock {
    /// The last processed key of the deadline index. The index has no entries before it.
    pub(crate) deadline_cursor: Vec<u8>,
    /// When the timer fires, if it is set. No hidden message becomes visible before that time.
    pub(crate) timer_ms: Option<u64>,
}

impl Clock {
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        let Some((deadline_cursor, timer_ms)) = bytes.split_last_chunk() else { return Self::default() };
        let timer_ms = Some(u64::from_be_bytes(*timer_ms)).filter(|at_ms| *at_ms > 0);
        Self { deadline_cursor: deadline_cursor.to_vec(), timer_ms }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        [&self.deadline_cursor[..], &self.timer_ms.unwrap_or_default().to_be_bytes()].concat()
    }

    /// Returns the store key at which a scan of the deadline index starts.
    pub(crate) fn deadline_scan_start(&self) -> &[u8] {
        if self.deadline_cursor.is_empty() { keys::DEADLINES } else { &self.deadline_cursor }
    }
}
