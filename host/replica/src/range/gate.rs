//! Decides whether a range serves a command or a query.

use crate::ports::AppliedPoint;
use bytes::Bytes;
use quorate_proto::entry::Routing;
use quorate_types::{Partitioning, RangeRefusal, RangeState, Route};
use std::sync::Arc;

/// Checks requests against a range's bounds as of one applied point. An unsharded group refuses nothing.
#[derive(Default)]
pub(crate) struct RangeGate {
    range: Option<Arc<RangeState>>,
    is_fenced: bool,
}

impl RangeGate {
    pub(crate) fn from_point(point: &AppliedPoint) -> Self {
        Self { range: point.range.clone(), is_fenced: point.is_fenced() }
    }

    pub(crate) fn is_fenced(&self) -> bool {
        self.is_fenced
    }

    /// Returns the group's partitioning. An unsharded group counts as ordered, because it gets ordered
    /// partitioning if it is sharded later.
    pub(crate) fn partitioning(&self) -> Partitioning {
        self.range.as_ref().map_or(Partitioning::Ordered, |range| range.partitioning)
    }

    pub(crate) fn wrong_range(&self) -> RangeRefusal {
        RangeRefusal::WrongRange(Box::new(self.range.clone().unwrap_or_default().redirect()))
    }

    pub(crate) fn refuse_command(&self, routing: &Routing) -> Option<RangeRefusal> {
        let range = self.range.as_ref()?;
        if matches!(routing, Routing::Unrouted) && !range.bounds.is_all() {
            return Some(RangeRefusal::KeyRequired);
        }
        refuse(range, self.is_fenced, routing.route())
    }

    /// Returns the reason why the range does not serve a routing key, if any.
    pub(crate) fn refuse_key(&self, key: &Bytes) -> Option<RangeRefusal> {
        refuse(self.range.as_ref()?, self.is_fenced, Some(&Route::to(key.clone())))
    }

    /// Returns the reason why the range cannot serve a query, if any. A query without a route applies to all
    /// keys that the range owns.
    pub(crate) fn refuse_query(point: &AppliedPoint, route: Option<&Route>) -> Option<RangeRefusal> {
        refuse(point.range.as_ref()?, point.is_fenced(), route)
    }
}

fn refuse(range: &RangeState, is_fenced: bool, route: Option<&Route>) -> Option<RangeRefusal> {
    if is_fenced {
        return Some(RangeRefusal::Fenced);
    }
    let location = range.partitioning.locate(route.filter(|_| !range.bounds.is_all())?);
    if range.bounds.contains_location(&location) {
        None
    } else if range.outgoing.as_ref().is_some_and(|slice| slice.bounds.contains_location(&location)) {
        Some(RangeRefusal::Moving)
    } else {
        Some(RangeRefusal::WrongRange(Box::new(range.redirect())))
    }
}
