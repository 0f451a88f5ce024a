//! Creates sharded groups.

use super::{Groups, Reservation, matches_request};
use crate::{CreateGroup, Deadline, GroupView, RequestError, Sharding};
use bytes::Bytes;
use quorate_catalog::{Change, NewRange, NewSharded, RangeChange, ShardedGroup, limits::RANGES_MAX};
use quorate_types::{Bounds, GroupId};

impl Groups {
    /// Creates a sharded group for [`create`](Self::create), which has already checked the plugin.
    pub(super) async fn create_sharded(
        &self,
        request: &CreateGroup,
        sharding: &Sharding,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        self.catalog.require_ranges(deadline).await?;
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        let mut is_new = false;
        if self.cluster.catalog_state().record_named(&request.name).is_none() {
            let (new, _reservations) = self.place_ranges(request, sharding, deadline).await?;
            match self.catalog.change_group(Change::Ranges(RangeChange::Create(new)), deadline).await {
                Ok(group) => {
                    tracing::info!(group = %group.name, id = %group.id, plugin = %group.plugin, "sharded group created");
                    is_new = true;
                }
                Err(RequestError::NameTaken { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        let record = self.catalog.find_record(&request.name, deadline).await?;
        let state = self.cluster.catalog_state();
        let sharded = state.sharded_named(&request.name);
        let ranges: Vec<_> = sharded
            .iter()
            .flat_map(|sharded| &sharded.ranges)
            .filter_map(|range| state.group(range.group))
            .collect();
        let is_repeat = sharded.is_some_and(|sharded| has_layout(sharded, sharding))
            && ranges.first().is_some_and(|range| matches_request(range, request));
        if !is_new && !is_repeat {
            return Err(RequestError::NameTaken { name: request.name.clone() });
        }
        for range in ranges {
            self.wait_for_leader(range, deadline).await?;
        }
        Ok(self.catalog.group_view(&record))
    }

    async fn place_ranges(
        &self,
        request: &CreateGroup,
        sharding: &Sharding,
        deadline: Deadline,
    ) -> Result<(NewSharded, Vec<Reservation<'_>>), RequestError> {
        if sharding.boundaries.len() >= RANGES_MAX {
            let detail = format!("a group has at most {RANGES_MAX}");
            return Err(RequestError::InvalidArgument { argument: "the number of ranges", detail });
        }
        let (mut ranges, mut reservations) = (Vec::new(), Vec::new());
        for range_index in 0..=sharding.boundaries.len() {
            let (mut group, reservation) =
                self.place(CreateGroup { sharding: None, ..request.clone() }, None, deadline).await?;
            // The first node becomes the leader, so rotate the named nodes to spread the leaders of the
            // ranges.
            group.nodes.rotate_left(range_index.checked_rem(request.nodes.len()).unwrap_or(0));
            let start = sharding.boundaries[..range_index].last().map_or(Bytes::new(), Bytes::clone);
            let bounds = Some(Bounds { start, end: sharding.boundaries.get(range_index).cloned() });
            ranges.push(NewRange { group, bounds, generation: 1, is_manual: range_index > 0 });
            reservations.push(reservation);
        }
        Ok((
            NewSharded { partitioning: sharding.partitioning, policy: sharding.policy, ranges },
            reservations,
        ))
    }
}

/// Whether a group has the requested layout, apart from automatic splits.
fn has_layout(sharded: &ShardedGroup, request: &Sharding) -> bool {
    let manual =
        sharded.ranges.iter().skip(1).filter(|range| range.is_manual).map(|range| &range.bounds.start);
    (sharded.partitioning, sharded.policy) == (request.partitioning, request.policy)
        && manual.eq(&request.boundaries)
}
