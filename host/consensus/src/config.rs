//! Defines and validates the timeouts and limits of a Raft worker.

use quorate_types::NodeId;
use std::time::Duration;

/// The timeouts and limits of a Raft worker. All nodes of a cluster use the same values, except for `node`,
/// `tick_phase` and `seed`.
#[derive(Clone, Debug)]
pub struct RaftWorkerConfig {
    /// The ID of the local node.
    pub node: NodeId,
    /// The minimum time without a leader after which a replica campaigns. The randomized timeout is up to 1.5
    /// times as long, or up to twice as long after a failed campaign.
    pub election_timeout: Duration,
    /// The interval between a leader's heartbeats, which is also the length of a tick.
    pub heartbeat_interval: Duration,
    /// How much earlier than one full heartbeat interval the first tick occurs; less than the interval. This
    /// desynchronizes nodes that start together, because a tick causes work for all groups on all their
    /// nodes.
    pub tick_phase: Duration,
    /// How much shorter a leader lease is than the election timeout. It must exceed the clock drift between
    /// two nodes over one election timeout. A tenth of the timeout is ample for working clocks.
    pub lease_margin: Duration,
    /// If the log's disk completes no write for this long, the node transfers its leaderships away. Its
    /// followers could still commit, but it could not answer any client.
    pub disk_stall_timeout: Duration,
    /// A group hibernates once it has been idle for this long and its members have the whole log. It then
    /// needs no ticks or messages until a request or message wakes it. `None` disables hibernation.
    pub hibernate_after: Option<Duration>,
    /// The maximum number of hibernating groups that wake per tick because their leader's node has died or
    /// another node has reconnected.
    pub wakes_per_tick_max: usize,
    /// If more replicas than this are awake, their ticks are batched and staggered. Leaders then send fewer
    /// heartbeats, but at least three per election timeout.
    pub replicas_per_tick: usize,
    /// The maximum size in bytes of an entry with several commands. A larger command gets its own entry.
    pub entry_bytes_max: usize,
    /// The maximum size of a command in bytes. The transport and the log must accept an entry with such a
    /// command and its framing.
    pub command_bytes_max: usize,
    /// The maximum number of commands per entry.
    pub entry_commands_max: usize,
    /// The maximum bytes of entries per append message. A single larger entry is still sent.
    pub append_bytes_max: usize,
    /// The maximum number of append messages in flight to one follower of one group.
    pub inflight_messages_max: usize,
    /// The maximum bytes of entries in flight to one follower of one group, which bounds the memory cost of a
    /// slow or dead follower. It is enforced by limiting the number of messages, assuming that each has the
    /// maximum size.
    pub inflight_bytes_max: usize,
    /// The maximum number of uncommitted entries per group. Further commands are queued and batched.
    pub inflight_entries_max: usize,
    /// The tolerated queuing delay for [throttled](crate::Input::Throttle) groups. Their limit on entries in
    /// flight shrinks when a commit takes longer than twice the minimum latency plus this delay.
    pub neighbor_delay_max: Duration,
    /// The maximum lag, in entries, at which a learner may become a voter.
    pub promotion_lag_entries_max: u64,
    /// The maximum bytes of queued and uncommitted commands per group. Further proposals are refused.
    pub waiting_bytes_max: usize,
    /// The maximum number of reads per group that are waiting for a read index.
    pub waiting_reads_max: usize,
    /// The maximum bytes of entries per group that are dispatched to apply and not yet applied. Further
    /// entries stay in the log.
    pub applying_bytes_max: usize,
    /// The maximum bytes of entries that a leader still caches after it has sent them and dispatched them to
    /// the state machine, for members that may still lack them. Older entries are fetched from disk on
    /// demand.
    pub log_cache_bytes_max: usize,
    /// The number of entries retained before a snapshot, so that a slow follower can catch up without the
    /// snapshot.
    pub log_margin_entries: u64,
    /// An approximate limit on the bytes of entries retained before a snapshot, since entries may be large.
    pub log_margin_bytes_max: usize,
    /// The seed of all randomness. It must differ between nodes and between restarts of a node.
    pub seed: u64,
}

impl RaftWorkerConfig {
    #[must_use]
    pub fn new(node: NodeId, seed: u64) -> Self {
        const KIB: usize = 1 << 10;
        const MIB: usize = 1 << 20;
        Self {
            node,
            election_timeout: Duration::from_millis(1_000),
            heartbeat_interval: Duration::from_millis(100),
            tick_phase: Duration::ZERO,
            lease_margin: Duration::from_millis(100),
            disk_stall_timeout: Duration::from_secs(10),
            hibernate_after: Some(Duration::from_secs(10)),
            wakes_per_tick_max: 128,
            replicas_per_tick: 128,
            entry_bytes_max: MIB,
            command_bytes_max: 16 * MIB,
            entry_commands_max: 1_024,
            append_bytes_max: MIB,
            inflight_messages_max: 64,
            inflight_bytes_max: 16 * MIB,
            inflight_entries_max: 64,
            neighbor_delay_max: Duration::from_millis(1),
            promotion_lag_entries_max: 1_000,
            waiting_bytes_max: 32 * MIB,
            waiting_reads_max: 16 * 1_024,
            applying_bytes_max: 8 * MIB,
            log_cache_bytes_max: 32 * KIB,
            log_margin_entries: 1_024,
            log_margin_bytes_max: 64 * MIB,
            seed,
        }
    }

    /// Returns how many append messages may be in flight to one follower under both the count and the byte
    /// limit, but at least one. A message holds at most `append_bytes_max` bytes, or a single entry.
    pub(crate) fn inflight_window(&self) -> usize {
        let message_bytes_max = self.append_bytes_max.max(self.entry_bytes_max).max(1);
        self.inflight_messages_max.min(self.inflight_bytes_max / message_bytes_max).max(1)
    }

    /// Validates the configuration.
    ///
    /// # Errors
    /// Names the first invalid field and the reason.
    pub fn check(&self) -> Result<(), ConfigError> {
        /// A leader that misses one heartbeat must not be considered dead.
        const HEARTBEATS_PER_ELECTION_MIN: u32 = 3;
        let invalid = |field, cause| Err(ConfigError { field, cause });
        if self.heartbeat_interval.is_zero() {
            return invalid("heartbeat_interval", "must be greater than zero");
        }
        if self.election_timeout < self.heartbeat_interval * HEARTBEATS_PER_ELECTION_MIN {
            return invalid("election_timeout", "must be at least three heartbeat intervals");
        }
        if self.lease_margin.is_zero() || self.lease_margin >= self.election_timeout {
            return invalid(
                "lease_margin",
                "must be greater than zero and shorter than the election timeout",
            );
        }
        for (field, value) in [
            ("entry_bytes_max", self.entry_bytes_max),
            ("wakes_per_tick_max", self.wakes_per_tick_max),
            ("replicas_per_tick", self.replicas_per_tick),
            ("command_bytes_max", self.command_bytes_max),
            ("entry_commands_max", self.entry_commands_max),
            ("append_bytes_max", self.append_bytes_max),
            ("inflight_messages_max", self.inflight_messages_max),
            ("inflight_bytes_max", self.inflight_bytes_max),
            ("inflight_entries_max", self.inflight_entries_max),
            ("waiting_bytes_max", self.waiting_bytes_max),
            ("waiting_reads_max", self.waiting_reads_max),
            ("applying_bytes_max", self.applying_bytes_max),
            ("log_cache_bytes_max", self.log_cache_bytes_max),
        ] {
            if value == 0 {
                return invalid(field, "must be at least 1");
            }
        }
        if self.waiting_bytes_max < self.entry_bytes_max {
            return invalid(
                "waiting_bytes_max",
                "must be at least entry_bytes_max, or the largest command never fits",
            );
        }
        Ok(())
    }
}

/// An invalid field of a `RaftWorkerConfig`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field} {cause}")]
pub struct ConfigError {
    pub field: &'static str,
    pub cause: &'static str,
}
