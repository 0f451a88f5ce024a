//! Sharded groups: the cached map of ranges, and the calls that manage ranges.

mod cache;
mod manage;
mod map;

pub(crate) use cache::RangeCache;
pub use map::RangeMap;

use quorate_proto::v1;
use quorate_types::Route;

pub(crate) fn wire_route(route: &Route) -> v1::Route {
    v1::Route { key: route.key.clone(), before: route.before }
}

/// Returns the ID in a range's name (`tenant/name:ID`), or `None` for a group's name.
pub(crate) fn range_id(name: &str) -> Option<u64> {
    name.rsplit_once(':')?.1.parse().ok()
}
