//! The methods of `quorate.v1.Groups` that manage ranges.

pub(crate) mod messages;
pub(crate) mod requests;

use crate::{ApiError, api::Api, api_request::impl_api_request, auth::AuthContext, validate};
use quorate_catalog::ShardedGroup;
use quorate_proto::v1;
use quorate_runtime::{Deadline, RangesView};
use quorate_types::GroupName;

impl_api_request! {
    v1::ListRangesRequest => ListRanges, name by authorize_group;
    v1::ShardGroupRequest => ShardGroup audit_failures group(name), name by authorize_group;
    v1::SplitRangeRequest => SplitGroup audit_failures group(name), name by authorize_group;
    v1::MergeRangesRequest => MergeGroup audit_failures group(name), name by authorize_group;
    v1::StopReshardingRequest => StopResharding audit_failures group(name), name by authorize_group;
    v1::ReplaceRangeRequest => ReplaceRange audit_failures group(name), name by authorize_group;
}

impl Api {
    pub(crate) async fn list_ranges(
        &self,
        request: v1::ListRangesRequest,
        deadline: Deadline,
        auth: AuthContext,
    ) -> Result<v1::ListRangesResponse, ApiError> {
        let (name, route) = (validate::name("name", &request.name)?, validate::route(request.route)?);
        let size = validate::page_size(request.page_size)?;
        let first: usize = if request.page_token.is_empty() {
            0
        } else {
            validate::parse("page_token", &request.page_token)?
        };
        let mut next_page_token = String::new();
        let select = |sharded: &ShardedGroup| {
            let owner = route.map(|route| sharded.range_of(&sharded.partitioning.locate(&route)).group);
            let mut rest =
                sharded.groups().filter(|range| owner.is_none_or(|owner| owner == *range)).skip(first);
            let page = rest.by_ref().take(size).collect();
            if rest.next().is_some() {
                next_page_token = (first + size).to_string();
            }
            page
        };
        let listed = self.node.ranges.list(&name, select, request.statistics, deadline).await?;
        let Some(RangesView { sharded, ranges, reshardings }) = listed else { return Ok(Default::default()) };
        let ranges = ranges.iter().map(|view| {
            messages::range(view, view.leader.and_then(|leader| self.node.routing.address(leader)))
        });
        let reshardings = reshardings.into_iter().map(|view| v1::Resharding {
            moved_bytes: view.moved_bytes,
            waits_for: match view.stuck_slice_failure.filter(|_| !auth.hides_plugin_text()) {
                Some(failure) => format!("{} ({failure})", view.waits_for),
                None => view.waits_for,
            },
            ..messages::resharding(&name, &view.resharding)
        });
        let finished =
            sharded.finished.iter().map(|ended| auth.redact_resharding(messages::finished(&name, ended)));
        Ok(v1::ListRangesResponse {
            sharding: Some(messages::sharding(&sharded)),
            ranges: ranges.collect(),
            reshardings: reshardings.collect(),
            finished: finished.collect(),
            next_page_token,
            map_version: sharded.version,
        })
    }

    pub(crate) async fn shard_group(
        &self,
        request: v1::ShardGroupRequest,
        deadline: Deadline,
    ) -> Result<v1::ShardGroupResponse, ApiError> {
        let name = validate::name("name", &request.name)?;
        let group = self.node.ranges.shard(&name, requests::policy(request.policy)?, deadline).await?;
        Ok(v1::ShardGroupResponse { sharding: group.sharded.as_deref().map(messages::sharding) })
    }

    pub(crate) async fn split_range(
        &self,
        request: v1::SplitRangeRequest,
        deadline: Deadline,
    ) -> Result<v1::SplitRangeResponse, ApiError> {
        let name: GroupName = validate::name("name", &request.name)?;
        validate::routing_key("at", request.at())?;
        self.node.quotas.admit_reserve(name.tenant(), deadline).await?;
        let split = self.node.ranges.split(&name, request.at, deadline).await?;
        Ok(v1::SplitRangeResponse { resharding: Some(messages::resharding(&name, &split)) })
    }

    pub(crate) async fn merge_ranges(
        &self,
        request: v1::MergeRangesRequest,
        deadline: Deadline,
    ) -> Result<v1::MergeRangesResponse, ApiError> {
        let name = validate::name("name", &request.name)?;
        validate::routing_key("at", request.at())?;
        let merge = self.node.ranges.merge(&name, request.at, deadline).await?;
        Ok(v1::MergeRangesResponse { resharding: Some(messages::resharding(&name, &merge)) })
    }

    pub(crate) async fn stop_reshardings(
        &self,
        request: v1::StopReshardingRequest,
        deadline: Deadline,
    ) -> Result<v1::StopReshardingResponse, ApiError> {
        let name = validate::name("name", &request.name)?;
        let stopping = self.node.ranges.stop(&name, deadline).await?;
        let reshardings = stopping.iter().map(|resharding| messages::resharding(&name, resharding)).collect();
        Ok(v1::StopReshardingResponse { reshardings })
    }

    pub(crate) async fn replace_lost_range(
        &self,
        request: v1::ReplaceRangeRequest,
        deadline: Deadline,
    ) -> Result<v1::ReplaceRangeResponse, ApiError> {
        let name = validate::name("name", &request.name)?;
        if !request.accept_loss {
            return Err(validate::invalid(
                "accept_loss",
                "must be set, because the range's data is discarded",
            ));
        }
        Ok(v1::ReplaceRangeResponse {
            name: self.node.ranges.replace(&name, deadline).await?.name.to_string(),
        })
    }
}
