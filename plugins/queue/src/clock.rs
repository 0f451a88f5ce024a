//! Tracks the state that all queues of a group share: the timer and the cursor into the index of visibility
//! deadlines.

use crate::keys;

/// The state that all queues share. It is encoded as `deadline_cursor`, followed by `timer_ms` as a
/// big-endian `u64`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Clock {
    /// The last processed key of the deadline index. The index has no entries before it.
    pub(crate) came_back: Vec<u8>,
    /// When the timer fires, if it is set. No hidden message becomes visible before that time.
    pub(crate) timer_ms: Option<u64>,
}

impl Clock {
    pub(crate) fn read(bytes: &[u8]) -> Self {
        let Some((came_back, timer_ms)) = bytes.split_last_chunk() else { return Self::default() };
        let timer_ms = Some(u64::from_be_bytes(*timer_ms)).filter(|at_ms| *at_ms > 0);
        Self { came_back: came_back.to_vec(), timer_ms }
    }

    pub(crate) fn write(&self) -> Vec<u8> {
        [&self.came_back[..], &self.timer_ms.unwrap_or_default().to_be_bytes()].concat()
    }

    /// Returns the store key at which a scan of the deadline index starts.
    pub(crate) fn first_back(&self) -> &[u8] {
        if self.came_back.is_empty() { keys::BACK } else { &self.came_back }
    }
}
