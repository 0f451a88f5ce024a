use std::{collections::BTreeMap, time::Duration};

/// A pause that grows is at most so many times the first one.
const PAUSE_GROWTH_MAX: u32 = 64;

/// What is being tried, each once at a time, and not again at once when it failed.
#[derive(Debug)]
pub(super) struct Attempts<K> {
    /// Since when what failed may be tried again; none: it is under way.
    retry_at: BTreeMap<K, Option<Duration>>,
    /// The last pause of what fails again and again.
    pauses: BTreeMap<K, GrowingPause>,
}

#[derive(Debug)]
struct GrowingPause {
    length: Duration,
    /// What nobody has tried again by then begins with the first pause.
    forgotten_at: Duration,
}

impl<K> Default for Attempts<K> {
    fn default() -> Self {
        Self { retry_at: BTreeMap::new(), pauses: BTreeMap::new() }
    }
}

impl<K: Copy + Ord> Attempts<K> {
    /// Whether this is not under way, and did not fail just now.
    pub(super) fn may_begin(&self, what: K) -> bool {
        !self.retry_at.contains_key(&what)
    }

    pub(super) fn is_in_flight(&self, what: K) -> bool {
        self.retry_at.get(&what) == Some(&None)
    }

    pub(super) fn begin(&mut self, what: K) {
        self.retry_at.insert(what, None);
    }

    /// An attempt has ended. `retry_at`: when what failed may be tried again.
    pub(super) fn end(&mut self, what: K, retry_at: Option<Duration>) {
        match retry_at {
            Some(at) => {
                self.retry_at.insert(what, Some(at));
            }
            None => {
                self.retry_at.remove(&what);
                self.pauses.remove(&what);
            }
        }
    }

    /// An attempt has failed that costs much and may fail for ever: the pause before the next one is twice
    /// the last. Returns when that is.
    pub(super) fn fail(&mut self, what: K, now: Duration, first_pause: Duration) -> Duration {
        let last = self.pauses.get(&what).map(|pause| pause.length);
        let length = last.map_or(first_pause, |last| (last * 2).min(first_pause * PAUSE_GROWTH_MAX));
        let retry_at = now + length;
        self.pauses.insert(what, GrowingPause { length, forgotten_at: retry_at + length });
        self.retry_at.insert(what, Some(retry_at));
        retry_at
    }

    /// Forgets what may be tried again.
    pub(super) fn forget_until(&mut self, now: Duration) {
        self.retry_at.retain(|_, retry_at| retry_at.is_none_or(|at| at > now));
        let retry_at = &self.retry_at;
        self.pauses.retain(|what, pause| retry_at.contains_key(what) || pause.forgotten_at > now);
    }

    /// When the next thing that failed may be tried again.
    pub(super) fn next_retry(&self) -> Option<Duration> {
        self.retry_at.values().flatten().min().copied()
    }
}
