//! Polls a condition until it holds or a timeout expires.

use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The default timeout, after which a cluster is considered hung. It is generous because it does not test
/// performance, and the machine may be busy.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// The delay between polls.
const PAUSE: Duration = Duration::from_millis(25);

/// The error for a condition that did not hold before the timeout.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("timed out after {patience:?} waiting until {what}: {last}")]
pub struct TimedOut {
    /// A description of the awaited condition.
    pub what: String,
    pub patience: Duration,
    /// The error of the last completed poll.
    pub last: String,
}

/// Polls `check` until it returns `Ok`, for at most `timeout`.
///
/// # Errors
/// If the timeout expires. The error includes the last error from `check`.
pub async fn until<T>(
    what: &str,
    patience: Duration,
    mut ask: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, TimedOut> {
    let end = Instant::now() + patience;
    let mut last = String::new();
    loop {
        match timeout_at(end, ask()).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(why)) => last = why,
            // An earlier error is more informative than the timeout of the last poll.
            Err(_) if last.is_empty() => "no response".clone_into(&mut last),
            Err(_) => {}
        }
        if Instant::now() >= end {
            return Err(TimedOut { what: what.to_owned(), patience, last });
        }
        sleep(PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_asks_until_there_is_an_answer() {
        let mut asked = 0;
        let answer = until("three", PATIENCE, async || {
            asked += 1;
            if asked == 3 { Ok(asked) } else { Err(format!("{asked}")) }
        });
        assert_eq!(answer.await, Ok(3));
    }

    #[tokio::test]
    async fn it_ends_with_the_last_reason_when_patience_does() {
        for hangs in [false, true] {
            let mut asked = 0;
            let waited = until("the end", Duration::from_millis(100), async || {
                asked += 1;
                if hangs && asked > 1 {
                    std::future::pending::<()>().await;
                }
                Err::<(), _>("not ready".to_owned())
            });
            let timed_out = waited.await.expect_err("the condition never holds");
            assert_eq!((timed_out.what.as_str(), timed_out.last.as_str()), ("the end", "not ready"));
        }
    }
}
