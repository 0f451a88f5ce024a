//! Reports the gateway's state to systemd (`Type=notify`). Without `NOTIFY_SOCKET`, nothing is sent.

use sd_notify::NotifyState;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Keep-alives per watchdog timeout.
const KEEP_ALIVES_PER_TIMEOUT: u32 = 4;

/// Reports readiness, feeds the watchdog while the runtime schedules tasks, and reports stopping when `stop` is
/// cancelled.
pub(crate) fn notify_ready(stop: CancellationToken) {
    notify(NotifyState::Ready);
    let stopping = StoppingGuard;
    tokio::spawn(async move {
        if let Some(timeout) = sd_notify::watchdog_enabled() {
            while stop.run_until_cancelled(sleep(timeout / KEEP_ALIVES_PER_TIMEOUT)).await.is_some() {
                notify(NotifyState::Watchdog);
            }
        }
        stop.cancelled().await;
        drop(stopping);
    });
}

/// Reports stopping when dropped. A gateway that is still waiting for its cluster exits so quickly that the runtime may
/// drop the task without polling it again.
struct StoppingGuard;

impl Drop for StoppingGuard {
    fn drop(&mut self) {
        notify(NotifyState::Stopping);
    }
}

fn notify(state: NotifyState<'_>) {
    if let Err(error) = sd_notify::notify(&[state]) {
        tracing::warn!("cannot notify systemd through NOTIFY_SOCKET: {error}");
    }
}
