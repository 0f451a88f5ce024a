//! Defines the stored records of queues and messages. Their numbers are encoded as big-endian `u64`s, and a
//! message's payload follows its numbers.

/// The delivery limit and visibility timeout of a queue that has not been configured.
pub(crate) const DEFAULT_DELIVERIES_MAX: u64 = 5;
pub(crate) const DEFAULT_VISIBILITY_MS: u64 = 30_000;

/// The counters and settings of one queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct QueueRecord {
    /// The ID of the last enqueued message.
    pub(crate) last_id: u64,
    /// The number of messages that are ready for delivery.
    pub(crate) ready: u64,
    /// The number of messages that are delayed, or delivered but not yet acknowledged.
    pub(crate) hidden: u64,
    /// The number of dead letters.
    pub(crate) dead: u64,
    /// The number of deliveries after which an unacknowledged message becomes a dead letter.
    pub(crate) deliveries_max: u64,
    /// How long a delivered message stays hidden, unless the consumer specifies another timeout.
    pub(crate) visibility_ms: u64,
}

impl Default for QueueRecord {
    fn default() -> Self {
        let (deliveries_max, visibility_ms) = (DEFAULT_DELIVERIES_MAX, DEFAULT_VISIBILITY_MS);
        Self { last_id: 0, ready: 0, hidden: 0, dead: 0, deliveries_max, visibility_ms }
    }
}

impl QueueRecord {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let Self { last_id, ready, hidden, dead, deliveries_max, visibility_ms } = self;
        [last_id, ready, hidden, dead, deliveries_max, visibility_ms]
            .into_iter()
            .flat_map(|number| number.to_be_bytes())
            .collect()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (numbers, _) = bytes.as_chunks();
        let [last_id, ready, hidden, dead, deliveries_max, visibility_ms] =
            numbers.iter().map(|number| u64::from_be_bytes(*number)).collect::<Vec<_>>().try_into().ok()?;
        Some(Self { last_id, ready, hidden, dead, deliveries_max, visibility_ms })
    }
}

/// A stored message with its delivery state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    /// The number of times that the message has been delivered.
    pub(crate) deliveries: u64,
    /// The log time at which a hidden message becomes visible, or 0 if the message is ready or dead.
    pub(crate) visible_at_ms: u64,
    pub(crate) payload: Vec<u8>,
}

impl Message {
    pub(crate) fn encode(&self) -> Vec<u8> {
        [&self.deliveries.to_be_bytes()[..], &self.visible_at_ms.to_be_bytes(), &self.payload].concat()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (deliveries, rest) = bytes.split_first_chunk()?;
        let (visible_at_ms, payload) = rest.split_first_chunk()?;
        let (deliveries, visible_at_ms) =
            (u64::from_be_bytes(*deliveries), u64::from_be_bytes(*visible_at_ms));
        Some(Self { deliveries, visible_at_ms, payload: payload.to_vec() })
    }
}
