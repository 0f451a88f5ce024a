//! Selects the range for a request that names a sharded group.

use quorate_catalog::ShardedGroup;
use quorate_types::{GroupId, Location, RangeState, Route};
use std::sync::Arc;

/// Returns the range to which this node sends `route`. Returns `None` if there is no route and the group has
/// several ranges.
///
/// During a resharding, the catalog assigns moved keys to the source, so the node also consults its `local`
/// replicas. A node that hosts neither range redirects to the source's nodes, which redirect to the target's.
/// The range itself checks the result.
pub fn select_range(
    sharded: &ShardedGroup,
    route: Option<&Route>,
    local: impl Fn(GroupId) -> Option<Arc<RangeState>>,
) -> Option<GroupId> {
    let Some(route) = route else {
        return sharded.ranges.first().filter(|_| sharded.ranges.len() == 1).map(|only| only.group);
    };
    Some(select_range_at(sharded, &sharded.partitioning.locate(route), local))
}

/// Like [`select_range`], for a location in the key space.
pub fn select_range_at(
    sharded: &ShardedGroup,
    location: &Location<'_>,
    local: impl Fn(GroupId) -> Option<Arc<RangeState>>,
) -> GroupId {
    let mapped = sharded.range_of(location).group;
    let Some(resharding) = sharded.reshardings.iter().find(|resharding| resharding.source == mapped) else {
        return mapped;
    };
    let has_arrived =
        local(resharding.target).is_some_and(|target| target.bounds.contains_location(location));
    let has_left = local(mapped).is_some_and(|source| {
        source.progress.resharding == resharding.number
            && !source.bounds.contains_location(location)
            && !source.outgoing.as_ref().is_some_and(|slice| slice.bounds.contains_location(location))
    });
    if has_arrived || has_left { resharding.target } else { mapped }
}
