//! Lists, splits and merges ranges.

use crate::{
    Client, ClientError,
    attempt::{Attempt, Call},
    attempt_error::AttemptError,
    reason,
    retry::RetryPolicy,
};
use quorate_proto::v1::{
    ListRangesRequest, ListRangesResponse, MergeRangesRequest, MergeRangesResponse, ReplaceRangeRequest,
    ReplaceRangeResponse, ShardGroupRequest, ShardGroupResponse, SplitRangeRequest, SplitRangeResponse,
    StopReshardingRequest, StopReshardingResponse,
};
use tokio::time::Instant;
use tonic::Status;

/// The number of ranges requested per page, which is the largest page size that nodes allow.
const PAGE_RANGES: u32 = 1_000;

impl Client {
    /// Lists all ranges of a group, from one version of its map, and the splits and merges in progress.
    ///
    /// With `statistics`, the node also collects each range's leader, size and load. An unsharded group
    /// has no `sharding` and no ranges. The deadline applies to all pages together.
    ///
    /// # Errors
    /// Returns `GROUP_NOT_FOUND`, or `NOT_FINALIZED` if the cluster does not support sharded groups yet.
    pub async fn list_ranges(&self, name: &str, statistics: bool) -> Result<ListRangesResponse, ClientError> {
        self.list_ranges_with(ListRangesRequest { name: name.to_owned(), statistics, ..Default::default() })
            .await
    }

    /// Like [`Client::list_ranges`], for a request that can also select one range by its `route`.
    ///
    /// # Errors
    /// Also returns `INVALID_ARGUMENT` if the request has a page token, because the client fetches all pages.
    pub async fn list_ranges_with(
        &self,
        mut request: ListRangesRequest,
    ) -> Result<ListRangesResponse, ClientError> {
        if !request.page_token.is_empty() {
            return Err(ClientError::invalid("a request for all ranges must not have a page token"));
        }
        if request.page_size == 0 {
            request.page_size = PAGE_RANGES;
        }
        let (request, started) = (&request, Instant::now());
        let page = |page_token: String| async move {
            let request = ListRangesRequest { page_token, ..request.clone() };
            let run = |attempt: Attempt| {
                let request = attempt.request(request.clone());
                async move {
                    attempt.groups().ranges(request).await.map_err(|status| classify_error(&attempt, &status))
                }
            };
            let deadline = self.config().deadline.saturating_sub(started.elapsed());
            self.call(Call { deadline, ..self.any_node_call(RetryPolicy::Read) }, run)
                .await
                .map(tonic::Response::into_inner)
        };
        let mut listed = page(String::new()).await?;
        while !listed.next_page_token.is_empty() {
            let next = page(listed.next_page_token).await?;
            if next.map_version == listed.map_version {
                listed.ranges.extend(next.ranges);
                listed.next_page_token = next.next_page_token;
            } else {
                listed = page(String::new()).await?;
            }
        }
        Ok(listed)
    }

    /// Fails unless every node supports sharded groups. An older node would create an ordinary group instead.
    pub(crate) async fn require_ranges(&self, group: &str) -> Result<(), ClientError> {
        match self.list_ranges(group, false).await {
            Err(error) if error.reason != reason::GROUP_NOT_FOUND => Err(error),
            _ => Ok(()),
        }
    }

    /// Turns a group into an ordered sharded group with one range, or changes the policy of a sharded group.
    ///
    /// # Errors
    /// Returns `NOT_FINALIZED` if the cluster does not support sharded groups yet.
    pub async fn shard_group(&self, request: ShardGroupRequest) -> Result<ShardGroupResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                attempt.groups().shard(request).await.map_err(|status| classify_error(&attempt, &status))
            }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Starts to split a range. The split has ended once [`Client::list_ranges`] no longer lists it.
    ///
    /// # Errors
    /// Returns `RESHARDING_REFUSED` if the plugin cannot reshard, or the range is busy with another change. If the
    /// response is lost, the call returns `OUTCOME_UNKNOWN` and is not retried.
    pub async fn split_group(&self, request: SplitRangeRequest) -> Result<SplitRangeResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                attempt.groups().split(request).await.map_err(|status| classify_error(&attempt, &status))
            }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner())
    }

    /// Starts to merge a range into the next higher one.
    ///
    /// # Errors
    /// Fails like [`Client::split_group`].
    pub async fn merge_group(&self, request: MergeRangesRequest) -> Result<MergeRangesResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                attempt.groups().merge(request).await.map_err(|status| classify_error(&attempt, &status))
            }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner())
    }

    /// Requests that splits and merges stop at the border that they have reached. Moved keys stay in their new range.
    ///
    /// # Errors
    /// Returns `NOT_SHARDED` for an unsharded group.
    pub async fn stop_resharding(
        &self,
        request: StopReshardingRequest,
    ) -> Result<StopReshardingResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                attempt
                    .groups()
                    .stop_resharding(request)
                    .await
                    .map_err(|status| classify_error(&attempt, &status))
            }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Replaces a range that has no surviving replica with an empty one. **Its data is lost.**
    ///
    /// # Errors
    /// Fails unless the request sets `accept_loss`. If the response is lost, the call returns `OUTCOME_UNKNOWN` and is
    /// not retried.
    pub async fn replace_range(
        &self,
        request: ReplaceRangeRequest,
    ) -> Result<ReplaceRangeResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move {
                attempt
                    .groups()
                    .replace_range(request)
                    .await
                    .map_err(|status| classify_error(&attempt, &status))
            }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::AtMostOnce), run).await?.into_inner())
    }
}

fn classify_error(attempt: &Attempt, status: &Status) -> AttemptError {
    AttemptError::from_feature_status(attempt.address(), status, "sharded groups")
}
