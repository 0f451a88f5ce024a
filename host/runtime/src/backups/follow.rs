//! Serves log entries to a backup client that archives logs, starting from its cursors. An idle group costs
//! no disk read, and is not woken.

use super::{Backups, Cursor, EntryBatch, Gap, Holds, LogPosition, Parts, log::LogReader};
use crate::{requests::Router, view::ReplicaState};
use quorate_catalog::CatalogState;
use quorate_consensus::{EntryBody, Role};
use quorate_node::backup::{Continuation, Holder};
use quorate_storage::RaftStore;
use quorate_types::{GroupId, TenantName};
use std::{ops::RangeInclusive, sync::Arc, vec};

/// The maximum apply lag at which a replica still counts as current, in milliseconds of log time.
const APPLY_LAG_MS_MAX: u64 = 2_000;

/// A backup client's progress in one group's log.
#[derive(Clone, Copy, Debug)]
pub struct FollowCursor {
    pub group: GroupId,
    /// The last entry that the client has archived, or `None` to request only the applied position.
    pub stored: Option<Cursor>,
    /// Whether to return the entries after `stored`.
    pub wants_entries: bool,
}

/// A part of the response for one cursor: any number of `Entries`, followed by either `Applied` or `Gap`.
#[derive(Clone, Debug)]
pub enum FollowPart {
    /// The next entries.
    Entries {
        batch: EntryBatch,
        /// As in `Applied`.
        uses_messages: bool,
    },
    /// The end of the entries.
    Applied {
        /// The replica's applied position.
        position: LogPosition,
        /// Whether the replica is in contact with its group, and keeps up with its log.
        is_current: bool,
        /// Whether the replica leads, and has applied an entry of its term.
        is_leader: bool,
        /// Whether the group has sent or received messages.
        uses_messages: bool,
    },
    /// The replica cannot provide the entries after the cursor.
    Gap(Gap),
}

impl FollowPart {
    /// Whether the group is known to have sent or received messages.
    #[must_use]
    pub fn uses_messages(&self) -> bool {
        matches!(self, Self::Entries { uses_messages: true, .. } | Self::Applied { uses_messages: true, .. })
    }
}

impl Backups {
    /// Returns the response for each cursor in order, and holds the log after each cursor against compaction
    /// for the backup client named `follower`. If `tenant` is set, the groups of other tenants appear not to
    /// exist.
    pub fn follow(
        &self,
        tenant: Option<TenantName>,
        follower: Option<Arc<str>>,
        cursors: Vec<FollowCursor>,
    ) -> Parts<(GroupId, FollowPart)> {
        let poll = CursorPoll {
            router: self.router.clone(),
            store: self.store.clone(),
            holds: self.holds.clone(),
            catalog: self.cluster.catalog_state(),
            tenant,
            follower,
            cursors: cursors.into_iter(),
            unfinished: None,
        };
        Box::new(poll.map(Ok))
    }
}

struct CursorPoll {
    router: Arc<Router>,
    store: Arc<RaftStore>,
    holds: Arc<Holds>,
    catalog: Arc<CatalogState>,
    tenant: Option<TenantName>,
    follower: Option<Arc<str>>,
    cursors: vec::IntoIter<FollowCursor>,
    unfinished: Option<CursorResponse>,
}

/// The unsent part of the response for one cursor.
struct CursorResponse {
    log: LogReader,
    indexes: Option<RangeInclusive<u64>>,
    end: FollowPart,
}

impl CursorPoll {
    fn respond(
        &self,
        FollowCursor { group, stored, wants_entries }: FollowCursor,
    ) -> Result<CursorResponse, Gap> {
        let record = self.catalog.group(group).ok_or(Gap::NoReplica)?;
        if self.tenant.as_ref().is_some_and(|tenant| tenant.as_str() != record.name.tenant()) {
            return Err(Gap::NoReplica);
        }
        let replica = self.router.replica(group).map_err(|_| Gap::NoReplica)?;
        let shared = &replica.shared;
        let (position, is_running, uses_messages) = {
            let progress = shared.progress();
            (
                LogPosition::from(&*progress.applied),
                matches!(progress.state, ReplicaState::Running),
                progress.applied.tables.messages.is_used(),
            )
        };
        // A joining replica has no state before its first snapshot.
        if position.cursor.index == 0 {
            return Err(Gap::NoReplica);
        }
        let log = LogReader {
            router: self.router.clone(),
            store: self.store.clone(),
            group,
            replica: shared.replica,
        };
        let extent = log.extent(position.cursor)?;
        let indexes = match stored.map(|stored| extent.after(stored, |index| Ok(log.entry(index)?.term))) {
            Some(Continuation::Gap(gap)) => return Err(gap),
            Some(Continuation::Entries(indexes)) if wants_entries => Some(indexes),
            _ => None,
        };
        if let (Some(follower), Some(stored)) = (&self.follower, stored) {
            self.holds.hold(group, Holder::Follower(follower.clone()), stored.index);
        }
        let leadership = shared.raft_role();
        let is_leader = leadership.role == Role::Leader && leadership.term == position.cursor.term;
        let is_current = is_running
            && position.cursor.epoch >= record.epoch.max(stored.map_or(0, |stored| stored.epoch))
            && leadership.leader.is_some()
            && !shared.events.is_stalled()
            && keeps_up(&log, &position, extent.last_index);
        Ok(CursorResponse {
            log,
            indexes,
            end: FollowPart::Applied { position, is_current, is_leader, uses_messages },
        })
    }
}

fn keeps_up(log: &LogReader, applied: &LogPosition, last_index: u64) -> bool {
    let last_time_ms = || EntryBody::peek_time_ms(&log.entry(last_index).ok()?.data);
    last_index <= applied.cursor.index
        || last_time_ms().is_some_and(|time_ms| time_ms.saturating_sub(applied.time_ms) <= APPLY_LAG_MS_MAX)
}

impl Iterator for CursorPoll {
    type Item = (GroupId, FollowPart);

    fn next(&mut self) -> Option<Self::Item> {
        let mut response = match self.unfinished.take() {
            Some(response) => response,
            None => {
                let cursor = self.cursors.next()?;
                match self.respond(cursor) {
                    Ok(response) => response,
                    Err(gap) => return Some((cursor.group, FollowPart::Gap(gap))),
                }
            }
        };
        let group = response.log.group;
        let part =
            match response.indexes.as_mut().map_or(Ok(None), |indexes| response.log.next_batch(indexes)) {
                Ok(Some(batch)) => {
                    let uses_messages = response.end.uses_messages();
                    self.unfinished = Some(response);
                    FollowPart::Entries { batch, uses_messages }
                }
                Ok(None) => response.end,
                Err(gap) => FollowPart::Gap(gap),
            };
        Some((group, part))
    }
}
