//! Opens the store of one range, and finds out from its plugin how the data is laid out.

use crate::{ApiError, api::Api, auth::AuthContext, validate};
use bytes::Bytes;
use quorate_replica::ports::{HostFault, KeyRange, Outcome, TrapKind};
use quorate_runtime::{Consistency, Deadline, Destination, RequestError, backups::StoreReader};
use quorate_schema::{
    DESCRIBE_QUERY, Description, ParseError,
    browse::{BrowseError, KV_PROBE_QUERY, Layout, Pair, Positions, Store, is_kv_rejection},
    naming::printable,
};
use quorate_types::{GroupId, GroupName, Partitioning};
use std::ops::Range;

const UNKNOWN_LAYOUT: &str = "its plugin is neither typed nor kv";

/// A group whose tables the caller may read.
pub(super) struct Target<'a> {
    api: &'a Api,
    auth: &'a AuthContext,
    deadline: Deadline,
    pub(super) name: GroupName,
    pub(super) id: GroupId,
    pub(super) partitioning: Partitioning,
}

impl<'a> Target<'a> {
    pub(super) async fn resolve(
        api: &'a Api,
        auth: &'a AuthContext,
        group: &str,
        deadline: Deadline,
    ) -> Result<Self, ApiError> {
        let name = auth.authorize_group("group", group)?;
        if name.get().range_id().is_some() {
            return Err(validate::invalid("group", "a table spans all ranges, so name the sharded group"));
        }
        let destination = api.node.routing.resolve(&name, deadline).await?;
        let partitioning = match &destination {
            Destination::Group(_) => Partitioning::Ordered,
            Destination::Sharded(sharded) => sharded.partitioning,
        };
        Ok(Self { api, auth, deadline, name: name.get().clone(), id: destination.id(), partitioning })
    }

    /// Runs `read` on a background thread, with the store of the range that owns `position`, or with `before`, the
    /// positions just below it.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        position: Bytes,
        before: bool,
        read: impl FnOnce(&Layout, &dyn Store) -> Result<T, BrowseError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (backups, owner) = (&self.api.node.backups, self.auth.visible_tenant());
        let (reader, description) = loop {
            let reader = backups.open_store(self.id, position.clone(), before, owner, self.deadline).await?;
            let reader = reader.ok_or_else(|| self.no_tables("its plugin keeps its state in memory"))?;
            let range = reader.range;
            let description = self.description(range).await?;
            // After an upgrade, the description may not fit the view.
            if backups.has_same_plugin(&reader)? {
                break (reader, description);
            }
        };
        let range = reader.range;
        let decode = move |reader: &StoreReader| -> Result<Result<T, BrowseError>, ParseError> {
            let layout = match description {
                Some(json) => Layout::Typed(Box::new(Description::parse(&json)?)),
                None => Layout::Kv,
            };
            Ok(read(&layout, &RangeStore(reader)))
        };
        match backups.read_store(reader, decode).await? {
            Ok(Ok(result)) => Ok(result),
            Ok(Err(BrowseError::NotFound(missing))) => {
                let missing = missing + &self.version_note(range);
                Err(ApiError::TableNotFound { name: self.name.clone(), missing })
            }
            Ok(Err(BrowseError::Invalid { field, detail })) => Err(validate::invalid(field, detail)),
            Ok(Err(BrowseError::Store(detail))) => Err(RequestError::QueryFailed { detail }.into()),
            Err(ParseError::NotADescription(_)) => Err(self.no_tables(UNKNOWN_LAYOUT)),
            Err(ParseError::Invalid(detail)) => {
                Err(self.no_tables(&format!("its plugin's description is invalid: {detail}")))
            }
        }
    }

    /// Returns the plugin's reply to `$describe`, or `None` if the plugin is `kv`.
    async fn description(&self, range: GroupId) -> Result<Option<Bytes>, ApiError> {
        match self.query(range, DESCRIBE_QUERY).await? {
            Outcome::Reply(json) => return Ok(Some(json)),
            Outcome::Trapped(trap) => {
                let trap = printable(&trap.to_string());
                return Err(self.no_tables(&format!("its plugin trapped in the query $describe: {trap}")));
            }
            _ => {}
        }
        match self.query(range, KV_PROBE_QUERY).await? {
            Outcome::Rejection(rejection) if is_kv_rejection(&rejection) => Ok(None),
            _ => Err(self.no_tables(UNKNOWN_LAYOUT)),
        }
    }

    async fn query(&self, range: GroupId, request: &'static [u8]) -> Result<Outcome, ApiError> {
        let (requests, request) = (&self.api.node.requests, Bytes::from_static(request));
        // The replica caught up when its store was opened.
        let queried = requests.query(range, request, None, Consistency::Local, self.deadline).await?;
        match queried.outcome {
            // On a busy node, the query may time out. That must not be mistaken for a plugin without tables.
            Outcome::Trapped(trap) if trap.kind == TrapKind::Watchdog => {
                let detail = "the plugin did not describe itself in time".to_owned();
                Err(RequestError::QueryFailed { detail }.into())
            }
            outcome => Ok(outcome),
        }
    }

    /// Explains why `range` lacks a table that the group may list, if other ranges run another version.
    fn version_note(&self, range: GroupId) -> String {
        let catalog = self.api.node.tenants.local_state();
        let ranges = catalog.sharded_named(&self.name).into_iter().flat_map(|sharded| &sharded.ranges);
        let mut others = ranges.filter_map(|other| catalog.group(other.group));
        let own = catalog.group(range).filter(|own| others.any(|other| other.plugin != own.plugin));
        own.map_or_default(|own| {
            format!(" in {}, because its ranges run different versions; finish the upgrade first", own.name)
        })
    }

    fn no_tables(&self, detail: &str) -> ApiError {
        ApiError::NoTables { name: self.name.clone(), detail: detail.to_owned() }
    }
}

pub(super) struct RangeStore<'a>(pub(super) &'a StoreReader);

impl Store for RangeStore<'_> {
    fn bounds(&self) -> Positions {
        let bounds = &self.0.bounds;
        Positions { start: bounds.start.to_vec(), end: bounds.end.clone().map(Vec::from) }
    }

    fn position(&self, routing_key: &[u8]) -> Vec<u8> {
        self.0.partitioning.position(routing_key).into()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BrowseError> {
        Ok(self.0.get(key).map_err(|fault| unreadable(&fault))?.map(Vec::from))
    }

    fn scan(&self, keys: &Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Pair>, BrowseError> {
        let keys = KeyRange { start: keys.start.clone().into(), end: Some(keys.end.clone().into()) };
        let pairs = self.0.scan(keys, reverse, limit).map_err(|fault| unreadable(&fault))?;
        Ok(pairs.into_iter().map(|(key, value)| (Vec::from(key), Vec::from(value))).collect())
    }

    fn fuel_used(&self) -> u64 {
        self.0.fuel_used()
    }
}

fn unreadable(fault: &HostFault) -> BrowseError {
    BrowseError::Store(fault.to_string())
}
