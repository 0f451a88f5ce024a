//! The in-memory host that a harness provides while it runs a machine.

use crate::{Bounds, Caller, Group, Level, Message, Pair, Position};
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::mem;
use std::ops::Bound;
use std::panic::{self, AssertUnwindSafe};

/// A group's default limit on timers, and its default minimum timer delay.
const TIMERS_MAX: usize = 256;
const TIMER_DELAY_MS_MIN: u64 = 10;

/// The maximum size of the pairs that one scan returns, as the WIT interface specifies.
const SCAN_BYTES_MAX: usize = 1024 * 1024;

/// The maximum length of an event's routing key, as the host function `event-key.set` enforces it.
const EVENT_KEY_BYTES_MAX: usize = 4096;

/// The maximum number and total size of the messages that one call sends.
const MESSAGES_PER_CALL_MAX: usize = 256;
const MESSAGE_BYTES_PER_CALL_MAX: usize = 1 << 20;

/// An event that a machine emitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The log position of the command that emitted the event.
    pub position: Position,
    /// The topic that the machine passed to `Context::emit`.
    pub topic: String,
    /// The payload that the machine passed to `Context::emit`.
    pub payload: Vec<u8>,
}

/// A line that a machine logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// The message's severity.
    pub level: Level,
    /// The message text.
    pub message: String,
}

/// The kind of call in progress, which determines the host functions that the machine may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Phase {
    #[default]
    Query,
    Apply,
    Answer,
    Callback {
        is_leader: bool,
    },
    Save,
    Load,
    Release,
    Adopt,
}

impl Phase {
    fn changes_state(self) -> bool {
        matches!(self, Self::Apply | Self::Answer | Self::Release | Self::Adopt)
    }
}

pub(crate) type Pairs = BTreeMap<Vec<u8>, Vec<u8>>;

/// The state of the in-memory host.
#[derive(Clone, Debug)]
pub(crate) struct MemoryHost {
    pub(crate) group: Group,
    /// The caller of the command or query in progress.
    pub(crate) caller: Option<Caller>,
    /// The claims of that caller, if it is a user.
    pub(crate) claims: Option<String>,
    /// The routing key of the command or query in progress.
    pub(crate) routing_key: Option<Vec<u8>>,
    pub(crate) is_hashed: bool,
    pub(crate) bounds: Bounds,
    pub(crate) phase: Phase,
    pub(crate) position: Position,
    pub(crate) pairs: Pairs,
    pub(crate) events: Vec<Event>,
    /// The routing key of each call's events, by the call's index and ordinal.
    pub(crate) event_keys: BTreeMap<(u64, u32), Vec<u8>>,
    /// The due time of each pending timer, by ID.
    pub(crate) timers: BTreeMap<u64, u64>,
    /// The sent messages that the test has not taken yet, each with the position of its call.
    pub(crate) messages: Vec<(Position, Message)>,
    pub(crate) logs: Vec<LogLine>,
    pub(crate) proposals: Vec<Vec<u8>>,
    pub(crate) snapshot: Vec<u8>,
    pub(crate) snapshot_read: usize,
    random_state: u64,
}

impl Default for MemoryHost {
    fn default() -> Self {
        Self {
            group: Group { id: 1, name: "test/group".into() },
            caller: None,
            claims: None,
            routing_key: None,
            is_hashed: false,
            bounds: Bounds::ALL,
            phase: Phase::default(),
            position: Position::default(),
            pairs: Pairs::new(),
            events: Vec::new(),
            event_keys: BTreeMap::new(),
            timers: BTreeMap::new(),
            messages: Vec::new(),
            logs: Vec::new(),
            proposals: Vec::new(),
            snapshot: Vec::new(),
            snapshot_read: 0,
            random_state: 0,
        }
    }
}

impl MemoryHost {
    /// Returns a routing key's position in the key space: the key itself, or its hash if the group is sharded
    /// by hash. Uses the standard library's hash, because SHA-256 would add a dependency to every plugin.
    pub(crate) fn position_of<'key>(&self, key: &'key [u8]) -> Cow<'key, [u8]> {
        if !self.is_hashed {
            return key.into();
        }
        let mut hasher = DefaultHasher::new();
        hasher.write(key);
        [&hasher.finish().to_be_bytes(), key].concat().into()
    }
}

thread_local! {
    static CURRENT_HOST: RefCell<Option<MemoryHost>> = const { RefCell::new(None) };
}

/// Runs `action` in `phase`, with `host` installed as the target of this thread's host calls.
pub(crate) fn run_with_host<Answer>(
    host: &mut MemoryHost,
    phase: Phase,
    action: impl FnOnce() -> Answer,
) -> Answer {
    host.phase = phase;
    // Seed each call's random numbers from the group and the log position.
    host.random_state =
        host.group.id ^ host.position.index.rotate_left(32) ^ u64::from(host.position.ordinal);
    let outer = CURRENT_HOST.replace(Some(mem::take(host)));
    let answer = panic::catch_unwind(AssertUnwindSafe(action));
    if let Some(returned_host) = CURRENT_HOST.replace(outer) {
        *host = returned_host;
    }
    answer.unwrap_or_else(|payload| panic::resume_unwind(payload))
}

fn with_current_host<Answer>(action: impl FnOnce(&mut MemoryHost) -> Answer) -> Answer {
    CURRENT_HOST.with_borrow_mut(|current| match current {
        Some(host) => action(host),
        None => panic!(
            "the host is available only in a plugin; run the machine in a quorate_guest::testing harness"
        ),
    })
}

pub(crate) fn group() -> Group {
    with_current_host(|host| host.group.clone())
}

pub(crate) fn caller() -> Option<Caller> {
    with_current_host(|host| host.caller.clone())
}

pub(crate) fn claims() -> Option<String> {
    with_current_host(|host| {
        (host.caller.as_ref()?.role == "user").then(|| host.claims.as_deref().unwrap_or("{}").to_owned())
    })
}

pub(crate) fn routing_key() -> Option<Vec<u8>> {
    with_current_host(|host| host.routing_key.clone())
}

pub(crate) fn position(key: &[u8]) -> Cow<'_, [u8]> {
    with_current_host(|host| host.position_of(key))
}

pub(crate) fn bounds() -> Bounds {
    with_current_host(|host| host.bounds.clone())
}

pub(crate) fn owns(_entry: u64, position: &[u8]) -> bool {
    with_current_host(|host| host.bounds.contains(position))
}

/// Returns the next number of a SplitMix64 generator.
pub(crate) fn random() -> u64 {
    with_current_host(|host| {
        host.random_state = host.random_state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (host.random_state ^ (host.random_state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    })
}

pub(crate) fn log(level: Level, message: &str) {
    with_current_host(|host| host.logs.push(LogLine { level, message: message.to_owned() }));
}

pub(crate) fn emit(topic: &str, payload: &[u8]) {
    with_current_host(|host| {
        assert!(
            matches!(host.phase, Phase::Apply | Phase::Answer),
            "events are emitted only while a command is applied"
        );
        let event = Event { position: host.position, topic: topic.to_owned(), payload: payload.to_vec() };
        host.events.push(event);
        if let Some(key) = &host.routing_key {
            host.event_keys.insert((host.position.index, host.position.ordinal), key.clone());
        }
    });
}

pub(crate) fn set_event_key(key: &[u8]) {
    with_current_host(|host| {
        assert!(
            matches!(host.phase, Phase::Apply | Phase::Answer),
            "only a command or timer can set an event key"
        );
        assert!(key.len() <= EVENT_KEY_BYTES_MAX, "an event key is limited to {EVENT_KEY_BYTES_MAX} bytes");
        if host.routing_key.is_none() {
            host.event_keys.insert((host.position.index, host.position.ordinal), key.to_vec());
        }
    });
}

pub(crate) fn send(message: &Message) {
    with_current_host(|host| {
        assert!(host.phase == Phase::Apply, "only a command or timer can send a message");
        message.validate().unwrap_or_else(|problem| panic!("{problem}"));
        assert!(
            host.bounds.contains(&host.position_of(&message.origin)),
            "another range owns the message's origin"
        );
        host.messages.push((host.position, message.clone()));
        let sent = host.messages.iter().rev().take_while(|(position, _)| *position == host.position);
        let sizes = sent.map(|(_, Message { origin, to, key, command, tag })| {
            origin.len() + to.len() + key.len() + command.len() + tag.len()
        });
        assert!(
            sizes.clone().count() <= MESSAGES_PER_CALL_MAX
                && sizes.sum::<usize>() <= MESSAGE_BYTES_PER_CALL_MAX,
            "a call can send {MESSAGES_PER_CALL_MAX} messages of {MESSAGE_BYTES_PER_CALL_MAX} bytes in total"
        );
    });
}

pub(crate) fn propose(command: &[u8]) {
    with_current_host(|host| {
        let leading = host.phase == Phase::Callback { is_leader: true };
        assert!(leading, "only a leader proposes, and only in a lifecycle callback");
        host.proposals.push(command.to_vec());
    });
}

pub(crate) fn set_timer(id: u64, at_ms: u64) {
    with_current_host(|host| {
        assert!(
            host.phase.changes_state(),
            "timers are set only while a command is applied or a timer fires"
        );
        let earliest = host.position.time_ms.saturating_add(TIMER_DELAY_MS_MIN);
        host.timers.insert(id, at_ms.max(earliest));
        assert!(host.timers.len() <= TIMERS_MAX, "a group allows {TIMERS_MAX} timers");
    });
}

pub(crate) fn cancel_timer(id: u64) {
    with_current_host(|host| {
        assert!(
            host.phase.changes_state(),
            "timers are canceled only while a command is applied or a timer fires"
        );
        host.timers.remove(&id);
    });
}

pub(crate) fn store_get(key: &[u8]) -> Option<Vec<u8>> {
    with_current_host(|host| host.pairs.get(key).cloned())
}

fn with_writable_store(action: impl FnOnce(&mut Pairs)) {
    with_current_host(|host| {
        assert!(host.phase.changes_state(), "the store is written only while a command is applied");
        action(&mut host.pairs);
    });
}

pub(crate) fn store_put(key: &[u8], value: &[u8]) {
    with_writable_store(|pairs| {
        pairs.insert(key.to_vec(), value.to_vec());
    });
}

pub(crate) fn store_delete(key: &[u8]) {
    with_writable_store(|pairs| {
        pairs.remove(key);
    });
}

pub(crate) fn store_delete_range(start: &[u8], end: Option<&[u8]>) {
    with_writable_store(|pairs| {
        pairs.retain(|key, _| key.as_slice() < start || end.is_some_and(|end| key.as_slice() >= end));
    });
}

pub(crate) fn store_scan(start: &[u8], end: Option<&[u8]>, limit: u32, reverse: bool) -> Vec<Pair> {
    if end.is_some_and(|end| end <= start) {
        return Vec::new();
    }
    with_current_host(|host| {
        let bounds = (Bound::Included(start), end.map_or(Bound::Unbounded, Bound::Excluded));
        let range = host.pairs.range::<[u8], _>(bounds);
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        if reverse { page(range.rev(), limit) } else { page(range, limit) }
    })
}

fn page<'pairs>(pairs: impl Iterator<Item = (&'pairs Vec<u8>, &'pairs Vec<u8>)>, limit: usize) -> Vec<Pair> {
    let mut bytes = 0;
    pairs
        .take(limit)
        .enumerate()
        .take_while(|(index, (key, value))| {
            bytes += key.len() + value.len();
            *index == 0 || bytes <= SCAN_BYTES_MAX
        })
        .map(|(_, (key, value))| Pair { key: key.clone(), value: value.clone() })
        .collect()
}

pub(crate) fn snapshot_write(chunk: &[u8]) {
    with_current_host(|host| {
        assert!(
            matches!(host.phase, Phase::Save | Phase::Release),
            "a snapshot is written only while the state is saved"
        );
        host.snapshot.extend_from_slice(chunk);
    });
}

pub(crate) fn snapshot_read(limit: usize) -> Vec<u8> {
    with_current_host(|host| {
        assert!(
            matches!(host.phase, Phase::Load | Phase::Adopt),
            "a snapshot is read only while the state is loaded"
        );
        let rest = &host.snapshot[host.snapshot_read..];
        let chunk = rest[..rest.len().min(limit)].to_vec();
        host.snapshot_read += chunk.len();
        chunk
    })
}
