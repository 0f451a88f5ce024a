//! Waiting for a condition.

use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// After so long without the condition a cluster is taken to hang. Nothing here is about how long something
/// takes, so this is generous: the machine may be busy with other things.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// How long to wait before asking once more.
const PAUSE: Duration = Duration::from_millis(25);

/// A condition that did not come to hold in time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("timed out after {patience:?} waiting until {what}: {last}")]
pub struct TimedOut {
    /// What was waited for.
    pub what: String,
    /// For how long.
    pub patience: Duration,
    /// Why it did not hold when it was last asked for.
    pub last: String,
}

/// Asks until there is an answer, for as long as the patience lasts.
///
/// # Errors
/// With the last reason why not, when there is none by then.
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
            // What was met before says more than that this took too long.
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
            let timed_out = waited.await.expect_err("it never holds");
            assert_eq!((timed_out.what.as_str(), timed_out.last.as_str()), ("the end", "not ready"));
        }
    }
}
