//! Tracks the state that all locks of a group share: the fencing token counter and the expiry timer.

use crate::keys;

/// The number of fencing tokens reserved for each millisecond. Tokens stay below 2^53, and thus exact in
/// JavaScript, until the year 2255.
const TOKENS_PER_MS: u64 = 1_000;

/// The state that all locks share. It is encoded as `expiry_cursor`, then `timer_ms` and `token` as
/// big-endian `u64`s. The token comes last because an earlier version of the plugin stores only the token,
/// and reads it from the last 8 bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Clock {
    /// The last processed key of the expiry index. The index has no entries before it.
    pub(crate) expiry_cursor: Vec<u8>,
    /// When the timer fires, if it is set. Nothing expires before that time.
    pub(crate) timer_ms: Option<u64>,
    /// The last fencing token issued.
    pub(crate) token: u64,
}

impl Clock {
    pub(crate) fn decode(bytes: &[u8]) -> Self {
        let Some((rest, token)) = bytes.split_last_chunk() else { return Self::default() };
        let token = u64::from_be_bytes(*token);
        match rest.split_last_chunk() {
            Some((expiry_cursor, timer_ms)) => {
                let timer_ms = Some(u64::from_be_bytes(*timer_ms)).filter(|at_ms| *at_ms > 0);
                Self { expiry_cursor: expiry_cursor.to_vec(), timer_ms, token }
            }
            None => Self { token, ..Self::default() },
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let timer_ms = self.timer_ms.unwrap_or_default();
        [&self.expiry_cursor[..], &timer_ms.to_be_bytes(), &self.token.to_be_bytes()].concat()
    }

    /// Issues a fencing token, based on the time and a counter. A forced recovery from quorum loss or a
    /// re-created group can lose the counter, but time still advances, so the token also exceeds those issued
    /// before the loss.
    pub(crate) fn next_token(&mut self, now_ms: u64) -> u64 {
        self.token = (self.token + 1).max(now_ms.saturating_mul(TOKENS_PER_MS));
        self.token
    }

    /// Returns the store key at which a scan of the expiry index starts.
    pub(crate) fn expiry_scan_start(&self) -> &[u8] {
        if self.expiry_cursor.is_empty() { keys::EXPIRY } else { &self.expiry_cursor }
    }
}
