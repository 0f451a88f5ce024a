use std::time::{Duration, Instant};

/// The pause between looks at what a request waits for.
const LOOK_PAUSE: Duration = Duration::from_millis(50);

/// Until when a request may take.
#[derive(Clone, Copy, Debug)]
pub struct Deadline {
    started: Instant,
    allowed: Duration,
}

impl Deadline {
    /// A deadline so far from now.
    #[must_use]
    pub fn after(allowed: Duration) -> Self {
        Self { started: Instant::now(), allowed }
    }

    /// When the request started.
    pub(crate) fn started(&self) -> Instant {
        self.started
    }

    /// How much of it is left.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.allowed.saturating_sub(self.started.elapsed())
    }

    /// How long the request has taken so far.
    #[must_use]
    pub fn waited(&self) -> Duration {
        self.started.elapsed()
    }

    /// The same, or so far from now when that is sooner.
    #[must_use]
    pub fn at_most(&self, from_now: Duration) -> Self {
        Self::after(self.remaining().min(from_now))
    }

    /// Waits a moment before what the request needs is looked at once more. Does not wait, and says no, when there is
    /// no time for another look.
    pub(crate) async fn allows_another_look(&self) -> bool {
        let has_time = self.remaining() > LOOK_PAUSE;
        if has_time {
            tokio::time::sleep(LOOK_PAUSE).await;
        }
        has_time
    }
}
