//! Simulated time, which jumps to the next sleeper whenever no task can run.

use crate::guarded::Guarded;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Builder;
use tokio::sync::oneshot;

#[derive(Debug, Default)]
pub(super) struct Clock(Guarded<Timers>);

#[derive(Debug, Default)]
struct Timers {
    now: Duration,
    /// By their time, and then in the order of their creation.
    sleepers: BTreeMap<(Duration, u64), oneshot::Sender<()>>,
    created: u64,
}

impl Clock {
    pub(super) fn now(&self) -> Duration {
        self.0.lock().now
    }

    pub(super) fn unix_ms(&self) -> u64 {
        1_800_000_000_000 + u64::try_from(self.now().as_millis()).expect("a short time")
    }

    pub(super) async fn sleep(&self, duration: Duration) {
        let (sender, woken) = oneshot::channel();
        {
            let Timers { now, sleepers, created } = &mut *self.0.lock();
            *created += 1;
            sleepers.insert((*now + duration, *created), sender);
        }
        woken.await.ok();
    }

    /// Runs `scenario` on one thread. The runtime has no timers, so a use of the real clock's would panic.
    pub(super) fn run(self: Arc<Self>, scenario: impl Future<Output = ()> + Send + 'static) {
        let runtime = Builder::new_current_thread()
            .on_thread_park(move || self.wake_next())
            .build()
            .expect("a runtime");
        runtime.block_on(runtime.spawn(scenario)).expect("the scenario does not panic");
    }

    fn wake_next(&self) {
        let mut timers = self.0.lock();
        while let Some(((time, _), sleeper)) = timers.sleepers.pop_first() {
            if !sleeper.is_closed() {
                timers.now = time;
                sleeper.send(()).ok();
                return;
            }
        }
    }
}
