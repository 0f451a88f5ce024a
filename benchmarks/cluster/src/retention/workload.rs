//! Derives commands and idempotency keys from their number, so that any of them can be repeated later.

use bytes::Bytes;
use quorate_client::{ClientError, GroupHandle, Outcome, Submitted};
use std::sync::Arc;

/// The number of `kv` keys that are overwritten in rotation. The plugin's own state stays small, but no payload
/// repeats within a page of events, where compression would remove it.
const STORE_KEYS: u64 = 1_000;
/// The event of a `put` has the `kv` key as its payload. The upper bound is that plugin's limit on keys.
const PAYLOAD_BYTES_MIN: u64 = 16;
const PAYLOAD_BYTES_MAX: u64 = 1_024;
/// What an event takes besides its payload: 12 bytes, and the topic `put`.
const EVENT_OVERHEAD_BYTES: u64 = 15;

/// Commands of the `kv` plugin that each emit one event of the same size.
#[derive(Clone)]
pub(super) struct Workload {
    commands: Arc<[Bytes]>,
    payload_bytes: u64,
}

impl Workload {
    /// Returns the smallest commands, next to which the cost of a key is largest.
    pub(super) fn smallest() -> Self {
        Self::with_event_bytes(0)
    }

    /// Returns commands whose events are as close to this size as possible.
    pub(super) fn with_event_bytes(bytes: u64) -> Self {
        let payload_bytes =
            bytes.saturating_sub(EVENT_OVERHEAD_BYTES).clamp(PAYLOAD_BYTES_MIN, PAYLOAD_BYTES_MAX);
        let command = |number: u64| {
            let mut key = String::new();
            for word in 0..payload_bytes.div_ceil(16) {
                key.push_str(&format!("{:016x}", scramble((word << 32) | number)));
            }
            key.truncate(usize::try_from(payload_bytes).expect("the payload is small"));
            Bytes::from(format!("put {key} 1"))
        };
        Self { commands: (0..STORE_KEYS).map(command).collect(), payload_bytes }
    }

    /// The size of one event, as `event_retention_bytes_max` counts it.
    pub(super) fn event_bytes(&self) -> u64 {
        self.payload_bytes + EVENT_OVERHEAD_BYTES
    }

    /// Submits the command with this number, either with its idempotency key or without any deduplication.
    pub(super) async fn submit(
        &self,
        group: &GroupHandle,
        number: u64,
        has_key: bool,
    ) -> Result<Submitted, ClientError> {
        let command = self.commands[usize::try_from(number % STORE_KEYS).expect("a small index")].clone();
        let submitted = if has_key {
            group.submit_with_key(&idempotency_key(number), command).await?
        } else {
            group.submit_at_most_once(command).await?
        };
        assert!(matches!(submitted.outcome, Outcome::Reply(_)), "{submitted:?}");
        Ok(submitted)
    }
}

/// Returns a pseudorandom key in the format of a UUID. Different numbers have different keys.
fn idempotency_key(number: u64) -> String {
    let high = scramble(number);
    let mut key = format!("{high:016x}{:016x}", scramble(high));
    for position in [8, 13, 18, 23] {
        key.insert(position, '-');
    }
    key
}

/// The output function of SplitMix64, which is a bijection.
fn scramble(number: u64) -> u64 {
    let mut bits = number.wrapping_add(0x9E37_79B9_7F4A_7C15);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    bits ^ (bits >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn idempotency_keys_are_distinct_unordered_uuids() {
        let keys: Vec<String> = (0..1_000).map(idempotency_key).collect();
        assert_eq!(keys[0].split('-').map(str::len).collect::<Vec<_>>(), [8, 4, 4, 4, 12]);
        assert_eq!(keys.iter().collect::<BTreeSet<_>>().len(), keys.len());
        let ascents = keys.windows(2).filter(|pair| pair[0] < pair[1]).count();
        assert!((400..600).contains(&ascents), "{ascents}");
    }

    #[test]
    fn events_have_requested_size_within_limits_of_kv() {
        for (requested, event_bytes, payload_bytes) in [(0, 31, 16), (200, 200, 185), (5_000, 1_039, 1_024)] {
            let workload = Workload::with_event_bytes(requested);
            assert_eq!(workload.event_bytes(), event_bytes);
            assert!(workload.commands.iter().all(|command| command.len() == "put  1".len() + payload_bytes));
            assert_eq!(workload.commands.iter().collect::<BTreeSet<_>>().len(), workload.commands.len());
        }
    }
}
