//! Ends the retries of an end user's command before its idempotency key can expire.

use crate::{ClientError, credentials::Credentials};
use std::{
    future::poll_fn,
    pin::Pin,
    task::Poll,
    time::{Duration, SystemTime},
};

/// A group may forget an end user's idempotency key after five minutes, and would then apply a retry again.
pub(super) const USER_DEADLINE_MAX: Duration = Duration::from_secs(240);
/// Slightly longer than the deadline, which gives a more precise error.
const USER_KEY_AGE_MAX: Duration = Duration::from_secs(245);

/// Runs `attempts`, and abandons those of an end user once the key is too old. A deadline is not enough, because
/// its clock stops while the device sleeps.
pub(super) async fn until_key_may_expire<T>(
    mut attempts: Pin<&mut impl Future<Output = Result<T, ClientError>>>,
    credentials: &Credentials,
    wall_clock: impl Fn() -> SystemTime,
) -> Result<T, ClientError> {
    let last_retry = wall_clock() + USER_KEY_AGE_MAX;
    poll_fn(|context| {
        if credentials.is_user() && wall_clock() > last_retry {
            return Poll::Ready(Err(ClientError::response_lost("its idempotency key may have expired")));
        }
        attempts.as_mut().poll(context)
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{cell::Cell, pin::pin};

    #[tokio::test]
    async fn user_does_not_retry_after_a_long_sleep() {
        for (is_user, slept_s, is_retried) in [(true, 360, false), (true, 200, true), (false, 360, true)] {
            let (credentials, now) = (Credentials::default(), Cell::new(SystemTime::UNIX_EPOCH));
            let attempts = pin!(async {
                if is_user {
                    credentials.mark_as_user();
                }
                now.set(now.get() + Duration::from_secs(slept_s));
                tokio::task::yield_now().await;
                Ok(())
            });
            let result = until_key_may_expire(attempts, &credentials, || now.get()).await;
            assert_eq!(
                result.map_err(|error| error.outcome_unknown()),
                if is_retried { Ok(()) } else { Err(true) }
            );
        }
    }
}
