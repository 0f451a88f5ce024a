//! Makes the requests of end users wait for their budgets.

use super::TenantQuotas;
use crate::{Deadline, RequestError, clock};
use quorate_catalog::{Caller, Principal};
use quorate_node::quotas::{RequestKind, UserRequest};

impl TenantQuotas {
    /// Counts a request or a live query of `bytes` until the result is dropped. Returns `None` unless the caller is
    /// an end user.
    ///
    /// # Errors
    /// If the user has too many bytes queued.
    pub fn open_user_request(
        &self,
        caller: &Caller,
        bytes: usize,
    ) -> Result<Option<UserRequest>, RequestError> {
        let Principal::User(user) = &caller.principal else { return Ok(None) };
        let meter = self.meters.for_tenant(user.tenant.as_str());
        UserRequest::open(meter, clock::monotonic(), user, bytes as u64)
            .map(Some)
            .map_err(RequestError::UserRateExceeded)
    }

    /// Runs a command or a query of `bytes`, once its caller's budget allows it.
    ///
    /// # Errors
    /// Those of `run`, or if the wait would be too long.
    pub async fn within_user_budget<T, F: Future<Output = Result<T, RequestError>>>(
        &self,
        caller: &Caller,
        (kind, bytes): (RequestKind, usize),
        deadline: Deadline,
        run: impl FnOnce() -> F,
    ) -> Result<T, RequestError> {
        let mut request = self.open_user_request(caller, bytes)?;
        while let Some(Err(exceeded)) =
            request.as_mut().map(|request| request.try_start(clock::monotonic(), kind))
        {
            // The request needs the rest of its time to run.
            let wait_max =
                UserRequest::WAIT_MAX.saturating_sub(deadline.elapsed()).min(deadline.remaining() / 2);
            if exceeded.retry_after > wait_max {
                return Err(RequestError::UserRateExceeded(exceeded));
            }
            tokio::time::sleep(exceeded.retry_after).await;
        }
        let result = run().await;
        // After a timeout, the plugin may still run it.
        if let Some(request) = request.filter(|_| result.is_ok() || !deadline.remaining().is_zero()) {
            request.finish();
        }
        result
    }
}
