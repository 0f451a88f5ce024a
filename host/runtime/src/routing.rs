//! Resolves the group that a request names, and for a sharded group, the range that owns the routing key.

use crate::{
    Deadline, RequestError,
    catalog::Catalog,
    cluster::Cluster,
    replicas::Registry,
    requests::{BatchedCommand, LiveQuery, Requests},
    view::{AppliedCommand, Consistency, QueryResult},
    watches::{Watch, Watches},
};
use bytes::Bytes;
use quorate_catalog::{Allowed, CatalogState, ShardedGroup};
use quorate_consensus::Command;
use quorate_node::{live::LiveRequest, requests::select_range, watching::WatchSpec};
use quorate_replica::tables::SessionRefusal;
use quorate_types::{Caller, GroupId, GroupName, NodeId, RangeRefusal, RangeState, Route};
use std::{sync::Arc, time::Duration};

/// The bounds of the backoff before a request for a moving key is retried.
const RETRY_BACKOFF_MIN: Duration = Duration::from_millis(5);
const RETRY_BACKOFF_MAX: Duration = Duration::from_millis(200);

type CommandRun = (Result<GroupId, RequestError>, Vec<BatchedCommand>);

/// The group that a name resolves to.
#[derive(Clone, Debug)]
pub enum Destination {
    /// An unsharded group, or one range.
    Group(GroupId),
    /// All ranges of a sharded group.
    Sharded(Arc<ShardedGroup>),
}

impl Destination {
    fn find(state: &CatalogState, name: &GroupName) -> Option<Self> {
        let group = state.group_named(name).map(|group| Self::Group(group.id));
        group.or_else(|| state.sharded_named(name).cloned().map(Self::Sharded))
    }

    /// The group's ID, which sharding does not change.
    #[must_use]
    pub fn id(&self) -> GroupId {
        match self {
            Self::Group(group) => *group,
            Self::Sharded(sharded) => sharded.record.id,
        }
    }

    /// The group in which a session is opened.
    ///
    /// # Errors
    /// If the group is sharded, unless its original range owns all keys.
    pub fn for_new_session(&self) -> Result<GroupId, RequestError> {
        match self {
            Self::Sharded(sharded) if sharded.ranges.iter().any(|range| range.group != self.id()) => {
                Err(key_required(sharded))
            }
            _ => Ok(self.id()),
        }
    }
}

/// Passes requests to their group or range.
pub struct Routing {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) watches: Watches,
}

impl Routing {
    /// Resolves a name. Refreshes this node's catalog if it lacks the name.
    ///
    /// # Errors
    /// If there is no such group, or the catalog is unavailable.
    pub async fn resolve(
        &self,
        name: &Allowed<GroupName>,
        deadline: Deadline,
    ) -> Result<Destination, RequestError> {
        let found = self.catalog.find(deadline, |state| Destination::find(state, name.get())).await?;
        found.ok_or_else(|| RequestError::GroupNotFound { name: name.get().to_string() })
    }

    /// Refreshes this node's catalog unless it lists the group as sharded. Call it if a request has evidence of that.
    ///
    /// # Errors
    /// If the catalog is unavailable.
    pub async fn expect_sharded(
        &self,
        name: &Allowed<GroupName>,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        self.catalog.find(deadline, |state| state.sharded_named(name.get()).map(drop)).await.map(drop)
    }

    /// Resolves a name from this node's copy of the catalog, without refreshing it.
    #[must_use]
    pub fn resolve_locally(&self, name: &Allowed<GroupName>) -> Option<Destination> {
        Destination::find(&self.cluster.catalog_state(), name.get())
    }

    /// Selects the group or range for a command. A session stays with the original range (the one with the
    /// sharded group's ID), which alone can recognize a retry.
    ///
    /// # Errors
    /// If the command needs a routing key, or the original range no longer exists.
    pub fn select(&self, destination: &Destination, command: &Command) -> Result<GroupId, RequestError> {
        match destination {
            Destination::Group(group) => Ok(*group),
            Destination::Sharded(sharded) if is_in_session(command) => {
                let original = sharded.groups().find(|range| *range == sharded.record.id);
                original.ok_or_else(|| RequestError::RangeRequired { name: sharded.record.name.clone() })
            }
            Destination::Sharded(sharded) => self.range(sharded, command.route()),
        }
    }

    /// Divides commands into consecutive runs for which [`select`](Self::select) gives the same range.
    #[must_use]
    pub fn runs(&self, destination: &Destination, commands: Vec<BatchedCommand>) -> Vec<CommandRun> {
        if let Destination::Group(group) = destination {
            return vec![(Ok(*group), commands)];
        }
        let mut runs: Vec<CommandRun> = Vec::new();
        for batched in commands {
            match (self.select(destination, &batched.command), runs.last_mut()) {
                (Ok(range), Some((Ok(last), run))) if range == *last => run.push(batched),
                (range, _) => runs.push((range, vec![batched])),
            }
        }
        runs
    }

    /// Like [`runs`](Self::runs), but with one run for each range. Commands keep their order only within
    /// their range.
    #[must_use]
    pub fn by_range(&self, destination: &Destination, commands: Vec<BatchedCommand>) -> Vec<CommandRun> {
        let mut runs = self.runs(destination, commands);
        runs.sort_by_key(|(range, _)| range.as_ref().ok().copied());
        runs.dedup_by(|(range, run), (earlier_range, earlier)| {
            let is_same = matches!((range, earlier_range), (Ok(range), Ok(other)) if range == other);
            if is_same {
                earlier.append(run);
            }
            is_same
        });
        runs
    }

    /// Returns the address that a redirect to `node` would contain.
    #[must_use]
    pub fn address(&self, node: NodeId) -> Option<String> {
        self.cluster.address(node)
    }

    fn range(&self, sharded: &ShardedGroup, route: Option<&Route>) -> Result<GroupId, RequestError> {
        select_range(sharded, route, |range| self.local_state(range)).ok_or_else(|| key_required(sharded))
    }

    fn local_state(&self, range: GroupId) -> Option<Arc<RangeState>> {
        self.registry.get(range)?.shared.applied_point().range.clone()
    }

    /// Submits a command. Unless it names a range or has a ticket, it follows a key that moves.
    ///
    /// # Errors
    /// Those of [`Self::resolve`], [`Self::select`] and [`Requests::submit`].
    pub async fn submit(
        &self,
        name: &Allowed<GroupName>,
        command: Command,
        deadline: Deadline,
    ) -> Result<AppliedCommand, RequestError> {
        loop {
            let destination = self.resolve(name, deadline).await?;
            let group = self.select(&destination, &command)?;
            match self.requests.submit(group, command.clone(), deadline).await {
                // The session may well exist in another range.
                Err(RequestError::SessionRefused { refusal: SessionRefusal::Unknown { .. }, .. })
                    if destination.for_new_session().is_err() =>
                {
                    return Err(RequestError::RangeRequired { name: name.get().clone() });
                }
                Err(error) if !is_in_session(&command) => {
                    Box::pin(self.await_retry(name, error, deadline)).await?;
                }
                result => return result,
            }
        }
    }

    /// Runs a query, following a key that moves. If the name is that of a sharded group, also returns the range.
    ///
    /// # Errors
    /// If the query needs a routing key, and those of [`Self::resolve`] and [`Requests::query`].
    pub async fn query(
        &self,
        name: &Allowed<GroupName>,
        request: Bytes,
        route: Option<Route>,
        caller: Option<&Caller>,
        consistency: Consistency,
        deadline: Deadline,
    ) -> Result<(QueryResult, Option<GroupId>), RequestError> {
        loop {
            let (group, is_sharded) = match self.resolve(name, deadline).await? {
                Destination::Group(group) => (group, false),
                Destination::Sharded(sharded) => (self.range(&sharded, route.as_ref())?, true),
            };
            match self
                .requests
                .routed_query(group, request.clone(), route.clone(), caller, consistency, deadline)
                .await
            {
                // Ranges accept queries without a key, but during the first split, the result would be partial.
                Ok(_)
                    if is_sharded
                        && route.is_none()
                        && self.local_state(group).is_some_and(|range| !range.bounds.is_all()) =>
                {
                    return Err(RequestError::KeyRequired { name: name.get().clone() });
                }
                Ok(queried) => return Ok((queried, is_sharded.then_some(group))),
                Err(error) => Box::pin(self.await_retry(name, error, deadline)).await?,
            }
        }
    }

    /// Opens a live query, following a key that moves until the first answer. If the name is that of a sharded group,
    /// also returns the range.
    ///
    /// # Errors
    /// Those of [`Self::query`], and if replication to this node's replica has stalled.
    pub async fn live_query(
        &self,
        name: &Allowed<GroupName>,
        payload: Bytes,
        route: Option<Route>,
        caller: Option<Caller>,
        deadline: Deadline,
    ) -> Result<(LiveQuery, Option<GroupId>), RequestError> {
        let needs_all_keys = route.is_none() && name.get().range_id().is_none();
        let request = LiveRequest { payload, route, caller, needs_all_keys };
        loop {
            let (group, is_sharded) = match self.resolve(name, deadline).await? {
                Destination::Group(group) => (group, false),
                Destination::Sharded(sharded) => (self.range(&sharded, request.route.as_ref())?, true),
            };
            match self.requests.live_query(name.get(), group, request.clone(), deadline).await {
                Ok(live) => return Ok((live, is_sharded.then_some(group))),
                Err(error) => self.await_retry(name, error, deadline).await?,
            }
        }
    }

    /// Waits until a request that missed its key's range may be routed again. Returns any other error.
    async fn await_retry(
        &self,
        name: &Allowed<GroupName>,
        error: RequestError,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let RequestError::RangeRefused { refusal, .. } = &error else { return Err(error) };
        let backoff = (deadline.elapsed() / 4).clamp(RETRY_BACKOFF_MIN, RETRY_BACKOFF_MAX);
        // An attempt that runs out of time would turn a certain refusal into an unknown outcome.
        let has_time = deadline.remaining() > backoff + RETRY_BACKOFF_MAX;
        if *refusal == RangeRefusal::KeyRequired || name.get().range_id().is_some() || !has_time {
            return Err(error);
        }
        tokio::time::sleep(backoff).await;
        Ok(())
    }

    /// Opens a watch of a group, a range, or all ranges of a sharded group.
    ///
    /// # Errors
    /// Those of [`Self::resolve`], [`Watches::open`] and [`Watches::open_sharded`].
    pub async fn watch(
        &self,
        name: &Allowed<GroupName>,
        spec: &WatchSpec,
        buffer_delay: Duration,
        deadline: Deadline,
    ) -> Result<Watch, RequestError> {
        let named = |watch: Watch| watch.with_name(name.get(), &self.cluster);
        let destination = self.resolve(name, deadline).await?;
        if let Destination::Group(group) = destination {
            let watch = self.watches.open(group, spec, buffer_delay, deadline).await;
            // The replica may learn before this node's catalog that the group has been sharded.
            if name.get().range_id().is_some() || self.local_state(group).is_none() {
                return watch.map(named);
            }
        }
        Box::pin(self.watches.open_sharded(destination.id(), name.get(), spec, buffer_delay, deadline))
            .await
            .map(named)
    }
}

fn is_in_session(command: &Command) -> bool {
    !matches!(command, Command::Apply { ticket: None, .. } | Command::ApplyKeyed(_))
}

fn key_required(sharded: &ShardedGroup) -> RequestError {
    RequestError::KeyRequired { name: sharded.record.name.clone() }
}
