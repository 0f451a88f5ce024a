//! The shard's inbox: bounded for what comes from outside, open for what the shard itself asked for.
//!
//! Whoever brings something while the shard's thread sleeps has the shard take it at once, on the thread that it is
//! on: a command that is alone would spend more time waiting for threads to wake than on anything else.

mod awaited;

use crate::counters::Durations;
use awaited::{Awaited, Locked};
use quorate_consensus::{GroupInput, Input, ReplicaLag, ReplicaStatus, ShardWork};
use quorate_storage::StorageError;
use quorate_types::{GroupId, ReplicaId, shares::SharedRoom};
use std::{
    collections::BTreeMap,
    sync::{
        MutexGuard,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// Raft messages that may wait for the shard thread. Raft repeats what is dropped.
const MESSAGES_MAX: usize = 16 * 1024;
/// Bytes of entries in them.
const MESSAGES_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A replica that is to leave this node for ever: closed first, and removed behind all it still had to write.
pub(crate) struct Retirement {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) done: oneshot::Sender<Result<(), StorageError>>,
}

/// An item for the shard thread.
#[allow(clippy::large_enum_variant)] // Nearly all are inputs, which would only be boxed to be unboxed.
pub(crate) enum ShardItem {
    Input(Input),
    /// Asks how all replicas are.
    Statuses(oneshot::Sender<Vec<ReplicaStatus>>),
    /// Asks what the shard does, and which replicas are behind.
    Survey(oneshot::Sender<Survey>),
    /// Asks how many bytes the log holds keep in each group.
    HeldLogs(oneshot::Sender<Vec<(GroupId, u64)>>),
    /// Closes a replica and has it removed.
    Retire(Retirement),
}

/// The work of the shard at a moment, and the replicas that are behind.
pub(crate) type Survey = (ShardWork, Vec<ReplicaLag>);

#[derive(Default)]
struct Waiting {
    items: Vec<ShardItem>,
    requests: usize,
    /// What tenants have added to the requests since the inbox was half full.
    shares: SharedRoom,
    signs_of_life: usize,
    /// When the first of the requests came.
    requested: Option<Instant>,
    messages: usize,
    messages_bytes: usize,
    stopped: bool,
}

type Waits<'a> = MutexGuard<'a, Locked<Waiting>>;

/// A queue that never makes a caller wait. News of what the shard asked for (persisted, applied, fetched and
/// the like) is always taken: there is never more of it than the shard asked for.
pub(crate) struct ShardInbox {
    waiting: Awaited<Waiting>,
    requests_max: AtomicUsize,
    /// How long the first of the requests waited that were taken at a time.
    waits: Durations,
    /// Whether that is measured.
    measures: bool,
}

crate::thread_safety::threads_share!(ShardInbox { waiting, requests_max, waits, measures });

/// The reason why the inbox takes no more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InboxError {
    /// There are as many requests as may wait.
    Full,
    /// The node shuts down.
    Stopped,
}

impl ShardInbox {
    pub(crate) fn new(requests_max: usize) -> Self {
        Self {
            waiting: Awaited::default(),
            requests_max: requests_max.into(),
            waits: Durations::default(),
            measures: true,
        }
    }

    /// Changes how many requests may wait. Those that wait already stay.
    pub(crate) fn set_requests_max(&self, max: usize) {
        self.requests_max.store(max, Ordering::Relaxed);
    }

    /// The same, which measures how long requests wait, or does not.
    pub(crate) fn measuring(self, measures: bool) -> Self {
        Self { measures, ..self }
    }

    /// Hands in a request for a group of this tenant, or refuses it at once. Commands that come together are
    /// taken whole. A full inbox refuses only tenants that have their part of it.
    pub(crate) fn request(&self, tenant: &str, input: Input) -> Result<(), InboxError> {
        let requests_max = self.requests_max.load(Ordering::Relaxed);
        let (count, half) = (requests_in(&input), requests_max / 2);
        let mut waiting = self.open()?;
        if waiting.requests >= requests_max && !waiting.shares.is_below_its_part(tenant, half) {
            return Err(InboxError::Full);
        }
        waiting.requests += count;
        // As long as there is room enough, nobody needs to know whose requests they are.
        if waiting.requests > half {
            waiting.shares.take(tenant, count);
        }
        self.take_in(waiting, input);
        Ok(())
    }

    /// Hands in what keeps a session alive: it has as much room of its own as all else.
    pub(crate) fn sign_of_life(&self, input: Input) -> Result<(), InboxError> {
        let mut waiting = self.open()?;
        if waiting.signs_of_life >= self.requests_max.load(Ordering::Relaxed) {
            return Err(InboxError::Full);
        }
        waiting.signs_of_life += 1;
        self.take_in(waiting, input);
        Ok(())
    }

    fn open(&self) -> Result<Waits<'_>, InboxError> {
        let waiting = self.waiting.lock();
        if waiting.stopped { Err(InboxError::Stopped) } else { Ok(waiting) }
    }

    fn take_in(&self, mut waiting: Waits<'_>, input: Input) {
        if self.measures {
            waiting.requested.get_or_insert_with(Instant::now);
        }
        waiting.items.push(ShardItem::Input(input));
        self.waiting.wake_or_drive(waiting);
    }

    /// The weight of a tenant.
    pub(crate) fn weight(&self, tenant: &str) -> u32 {
        self.waiting.lock().shares.weight(tenant)
    }

    /// Gives tenants these weights, and all others the default.
    pub(crate) fn set_weights(&self, weights: BTreeMap<String, u32>) {
        self.waiting.lock().shares.set_weights(weights);
    }

    /// Hands in a peer's messages, and tells how many were dropped.
    pub(crate) fn messages(&self, messages: impl IntoIterator<Item = Input>) -> usize {
        let mut dropped = 0;
        let mut waiting = self.waiting.lock();
        for message in messages {
            let bytes = entry_bytes(&message);
            let full = waiting.messages >= MESSAGES_MAX
                || (waiting.messages > 0
                    && waiting.messages_bytes.saturating_add(bytes) > MESSAGES_BYTES_MAX);
            if full || waiting.stopped {
                dropped += 1;
            } else {
                waiting.messages += 1;
                waiting.messages_bytes += bytes;
                waiting.items.push(ShardItem::Input(message));
            }
        }
        self.waiting.wake_or_drive(waiting);
        dropped
    }

    /// Hands in what the log's disk has done. Whoever does holds no lock that the shard needs.
    pub(crate) fn written(&self, inputs: Vec<Input>) {
        self.waiting.wake_or_drive(self.with_news(inputs));
    }

    /// Hands in news of what the shard asked for, and what the node itself decides.
    pub(crate) fn feedback(&self, inputs: impl IntoIterator<Item = Input>) {
        self.waiting.wake(self.with_news(inputs));
    }

    fn with_news(&self, inputs: impl IntoIterator<Item = Input>) -> Waits<'_> {
        let mut waiting = self.waiting.lock();
        if !waiting.stopped {
            waiting.items.extend(inputs.into_iter().map(ShardItem::Input));
        }
        waiting
    }

    /// Asks how all replicas are. The answer never comes when the node shuts down.
    pub(crate) fn statuses(&self) -> oneshot::Receiver<Vec<ReplicaStatus>> {
        self.ask(ShardItem::Statuses)
    }

    /// Asks what the shard does, and which replicas are behind. The answer never comes when the node shuts
    /// down.
    pub(crate) fn survey(&self) -> oneshot::Receiver<Survey> {
        self.ask(ShardItem::Survey)
    }

    /// Asks the shard a question. There is no answer during shutdown.
    pub(crate) fn ask<T>(&self, question: fn(oneshot::Sender<T>) -> ShardItem) -> oneshot::Receiver<T> {
        let (sender, receiver) = oneshot::channel();
        let mut waiting = self.waiting.lock();
        if !waiting.stopped {
            waiting.items.push(question(sender));
        }
        self.waiting.wake(waiting);
        receiver
    }

    /// How many requests and messages wait.
    pub(crate) fn count(&self) -> usize {
        let waiting = self.waiting.lock();
        waiting.requests + waiting.signs_of_life + waiting.messages
    }

    /// How long requests waited.
    pub(crate) fn waits(&self) -> &Durations {
        &self.waits
    }

    /// Whether nothing more is taken: the node ends, or the thread that takes it has panicked.
    pub(crate) fn is_stopped(&self) -> bool {
        self.waiting.lock().stopped
    }

    /// Has a replica closed and removed for ever.
    pub(crate) fn retire(&self, retirement: Retirement) {
        let mut waiting = self.waiting.lock();
        if !waiting.stopped {
            waiting.items.push(ShardItem::Retire(retirement));
        }
        self.waiting.wake(waiting);
    }

    /// Takes nothing more; the shard thread ends once it has taken what waits.
    pub(crate) fn stop(&self) {
        let mut waiting = self.waiting.lock();
        waiting.stopped = true;
        self.waiting.wake(waiting);
    }

    /// Hands in news that nothing waits for: the thread takes it with whatever it wakes for next.
    pub(crate) fn aside(&self, input: Input) {
        let mut waiting = self.waiting.lock();
        if !waiting.stopped {
            waiting.items.push(ShardItem::Input(input));
        }
    }

    /// Has the shard take what is brought while its thread sleeps.
    pub(crate) fn when_asleep(&self, drive: impl Fn() -> bool + Send + Sync + 'static) {
        self.waiting.drive_by(drive);
    }

    /// The shard's thread waits for something to take, at most so long.
    pub(crate) fn wait(&self, wait: Duration) {
        self.waiting.wait(wait);
    }

    /// Moves everything that waits to `items`. False when it was stopped and nothing is left.
    pub(crate) fn take(&self, items: &mut Vec<ShardItem>) -> bool {
        let mut waiting = self.waiting.lock();
        // The thread of a stopped inbox never sleeps again.
        waiting.has_news = waiting.stopped;
        items.append(&mut waiting.items);
        waiting.requests = 0;
        waiting.shares.clear();
        waiting.signs_of_life = 0;
        waiting.messages = 0;
        waiting.messages_bytes = 0;
        let (requested, goes_on) = (waiting.requested.take(), !(waiting.stopped && items.is_empty()));
        drop(waiting);
        if let Some(requested) = requested {
            self.waits.note(requested.elapsed());
        }
        goes_on
    }
}

fn requests_in(input: &Input) -> usize {
    match input {
        Input::Group { event: GroupInput::Commands { commands, .. }, .. } => commands.len(),
        _ => 1,
    }
}

/// The bytes that make a message large.
fn entry_bytes(input: &Input) -> usize {
    match input {
        Input::Message(message) => message.entries.iter().map(|entry| entry.data.len()).sum(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread_priority::take_short_turns;
    use quorate_consensus::{Command, ReadMode, Request, RequestId};
    use quorate_types::GroupId;
    use std::{
        sync::{Arc, mpsc},
        thread,
        time::Instant,
    };

    const TENANT: &str = "acme";

    fn read(number: u64) -> Input {
        Input::request(GroupId(1), RequestId(number), Request::Read(ReadMode::Linearizable))
    }

    #[test]
    fn a_full_inbox_refuses_requests_at_once_and_still_takes_feedback() {
        let inbox = ShardInbox::new(2);
        assert_eq!(inbox.request(TENANT, read(1)), Ok(()));
        assert_eq!(inbox.request(TENANT, read(2)), Ok(()));
        assert_eq!(inbox.request(TENANT, read(3)), Err(InboxError::Full));
        assert_eq!(inbox.sign_of_life(read(3)), Ok(()), "a session lives on");
        inbox.feedback([Input::Tick]);
        let mut items = Vec::new();
        assert!(inbox.take(&mut items));
        assert_eq!(items.len(), 4);
        assert_eq!(inbox.request(TENANT, read(4)), Ok(()), "there is room again");
    }

    #[test]
    fn a_tenant_that_fills_the_inbox_leaves_others_their_part_of_it() {
        let inbox = ShardInbox::new(16);
        let taken =
            |tenant| (0..100).take_while(|number| inbox.request(tenant, read(*number)).is_ok()).count();
        assert_eq!(taken("busy"), 16);
        assert_eq!(taken("other"), 4, "half of the half in which is counted whose they are");
        inbox.set_weights([("heavy".to_owned(), 200)].into());
        assert_eq!(taken("heavy"), 4, "as much as both others together");
        assert_eq!(inbox.request("busy", read(1)), Err(InboxError::Full));
        assert!(inbox.take(&mut Vec::new()));
        assert_eq!(taken("other"), 16, "there is room again");
    }

    #[test]
    fn commands_that_come_together_take_the_room_of_all() {
        let inbox = ShardInbox::new(2);
        let commands = vec![Command::new("x"); 3];
        let together = GroupInput::Commands { first: RequestId(1), commands };
        assert_eq!(inbox.request(TENANT, Input::group(GroupId(1), together)), Ok(()));
        assert_eq!(inbox.request(TENANT, read(4)), Err(InboxError::Full));
    }

    #[test]
    fn what_is_handed_in_aside_is_taken_with_the_next_news() {
        let inbox = ShardInbox::new(1);
        inbox.aside(Input::Tick);
        assert!(!inbox.waiting.lock().has_news, "the thread would not sleep on");
        inbox.feedback([Input::Tick]);
        let mut items = Vec::new();
        inbox.wait(Duration::MAX);
        assert!(inbox.take(&mut items));
        assert_eq!(items.len(), 2);
    }

    #[test]
    fn a_thread_that_is_about_to_sleep_is_woken() {
        /// One that nobody wakes sleeps for so long.
        const PATIENCE: Duration = Duration::from_secs(60);
        const ROUNDS: u64 = 5_000;
        let inbox = ShardInbox::new(usize::MAX);
        let (taken, seen) = mpsc::channel();
        thread::scope(|scope| {
            let inbox = &inbox;
            scope.spawn(move || {
                let mut items = Vec::new();
                loop {
                    let begun = Instant::now();
                    inbox.wait(PATIENCE);
                    let goes_on = inbox.take(&mut items);
                    assert!(begun.elapsed() < PATIENCE, "nobody woke it");
                    items.drain(..).for_each(|_| taken.send(()).expect("the test listens"));
                    if !goes_on {
                        return;
                    }
                }
            });
            // The next comes when the last was taken: just when the thread goes to sleep.
            for number in 0..ROUNDS {
                inbox.request(TENANT, read(number)).expect("there is room");
                seen.recv().expect("it is taken");
            }
            inbox.stop();
        });
    }

    #[test]
    fn what_is_brought_while_the_thread_sleeps_is_taken_at_once_by_who_takes_short_turns() {
        let inbox = Arc::new(ShardInbox::new(2));
        let driven = Arc::downgrade(&inbox);
        inbox.when_asleep(move || driven.upgrade().is_some_and(|inbox| inbox.take(&mut Vec::new())));
        thread::scope(|scope| {
            let sleeper = scope.spawn(|| inbox.wait(Duration::MAX));
            while !inbox.waiting.lock().sleeps {
                thread::yield_now();
            }
            let bring = || {
                take_short_turns();
                inbox.request(TENANT, read(1))
            };
            assert_eq!(scope.spawn(bring).join().expect("it does not panic"), Ok(()));
            let (waits, sleeps) = (inbox.count(), inbox.waiting.lock().sleeps);
            assert!(waits == 0 && sleeps, "it is taken, and nobody was woken for it");
            assert_eq!(inbox.request(TENANT, read(2)), Ok(()));
            sleeper.join().expect("this thread takes the usual turns, and wakes the shard's");
            assert_eq!(inbox.count(), 1);
        });
    }

    #[test]
    fn messages_beyond_the_bound_are_dropped_and_counted() {
        let inbox = ShardInbox::new(1);
        assert_eq!(inbox.messages((0..MESSAGES_MAX + 3).map(|_| Input::Tick)), 3);
    }

    #[test]
    fn a_stopped_inbox_gives_out_what_it_holds_and_takes_no_more() {
        let inbox = ShardInbox::new(1);
        inbox.feedback([Input::Tick]);
        inbox.stop();
        assert_eq!(inbox.request(TENANT, read(1)), Err(InboxError::Stopped));
        let mut items = Vec::new();
        assert!(inbox.take(&mut items));
        assert_eq!(items.len(), 1);
        items.clear();
        assert!(!inbox.take(&mut items));
    }
}
