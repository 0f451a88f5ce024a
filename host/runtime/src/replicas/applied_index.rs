//! Publishes a replica's applied index to the tasks that wait for it.

use std::sync::{
    OnceLock,
    atomic::{AtomicU64, Ordering, fence},
};
use tokio::sync::watch;

/// A replica's applied index, which tasks can subscribe to.
///
/// The channel is created lazily, because most of the thousands of groups on a node never have a subscriber.
#[derive(Debug)]
pub(crate) struct AppliedIndex {
    latest: AtomicU64,
    channel: OnceLock<watch::Sender<u64>>,
}

impl AppliedIndex {
    pub(crate) fn new(index: u64) -> Self {
        Self { latest: AtomicU64::new(index), channel: OnceLock::new() }
    }

    /// Publishes a new applied index. Must be called by one thread at a time.
    pub(crate) fn publish(&self, index: u64) {
        self.latest.store(index, Ordering::Relaxed);
        // Pairs with the fence in `subscribe`: either this thread sees the channel, or the thread that just
        // created it sees the index.
        fence(Ordering::SeqCst);
        if let Some(channel) = self.channel.get() {
            channel.send_replace(index);
        }
    }

    /// Returns the latest applied index.
    pub(crate) fn latest(&self) -> u64 {
        self.latest.load(Ordering::Relaxed)
    }

    /// Subscribes to the applied index, starting at its current value.
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        let channel = self.channel.get_or_init(|| watch::Sender::new(0));
        fence(Ordering::SeqCst);
        let latest = self.latest.load(Ordering::Relaxed);
        channel.send_if_modified(|index| {
            let is_newer = *index < latest;
            *index = latest.max(*index);
            is_newer
        });
        channel.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn channel_is_created_on_first_subscription() {
        let applied = AppliedIndex::new(3);
        applied.publish(5);
        assert!(applied.channel.get().is_none());
        let mut receiver = applied.subscribe();
        assert_eq!(*receiver.borrow_and_update(), 5);
        assert!(!receiver.has_changed().expect("the channel is open"), "an earlier index is not a change");
        applied.publish(6);
        assert!(receiver.has_changed().expect("the channel is open"));
        assert_eq!(*receiver.borrow_and_update(), 6);
        assert_eq!(*applied.subscribe().borrow(), 6);
        assert!(
            !receiver.has_changed().expect("the channel is open"),
            "a second subscription is not a change"
        );
    }

    #[test]
    fn concurrent_subscriber_sees_the_last_index() {
        for _ in 0..200 {
            let applied = AppliedIndex::new(0);
            let receiver = std::thread::scope(|scope| {
                scope.spawn(|| (1..=50).for_each(|index| applied.publish(index)));
                scope.spawn(|| applied.subscribe()).join().expect("the subscriber does not panic")
            });
            assert_eq!(*receiver.borrow(), 50);
        }
    }
}
