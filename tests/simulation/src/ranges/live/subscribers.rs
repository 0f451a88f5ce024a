//! Simulates end users who each follow one key, and reconnect to any replica when their stream ends.

use super::{budgets::COSTLY_USER, users::Login};
use crate::{
    Bug,
    checks::Invariant,
    cluster::Simulation,
    ranges::{
        calls::{CallOrigin, Payload, RangeEvent, Reply},
        route,
    },
};
use quorate_catalog::ShardedGroup;
use quorate_node::{
    live::{LiveAnswer, LiveId, LiveRequest},
    quotas::Lane,
};
use quorate_replica::ports::Outcome;
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

/// The share of ticks at which a subscriber switches to another key.
const SWITCHES_PER_MILLE: u64 = 15;

#[derive(Debug, Default)]
pub(super) struct Subscriber {
    /// Empty until the subscriber has chosen one.
    key: String,
    connection: Option<Connection>,
}

#[derive(Clone, Debug)]
struct Connection {
    id: LiveId,
    node: NodeId,
    range: GroupId,
    login: Login,
    /// The highest count that anyone, this subscriber included, had seen when the connection began.
    min_count: i64,
    last_count: Option<i64>,
}

impl Simulation {
    pub(super) fn run_subscriber(&mut self, index: usize, sharded: &ShardedGroup) {
        let switches = !self.is_healing && self.ranges.random.chance(SWITCHES_PER_MILLE);
        if switches || self.ranges.live.subscribers[index].key.is_empty() {
            self.disconnect_subscriber(index);
            self.ranges.live.subscribers[index].key = self.draw_active_key(1);
        }
        let Some(Connection { id, node, range, login, .. }) =
            self.ranges.live.subscribers[index].connection.clone()
        else {
            self.ranges.live.subscribers[index].connection = self.connect_subscriber(index, sharded);
            return;
        };
        if !self.local_replica(node, range).is_some_and(|local| local.live.has_stream(id)) {
            self.coverage.live_streams_lost += 1;
            return self.disconnect_subscriber(index);
        }
        let catalog = self.node_catalog(node);
        if self.settings.bug != Some(Bug::CheckOnlyAtOpen) && !login.is_allowed(&catalog, sharded) {
            self.coverage.live_streams_revoked += 1;
            self.disconnect_subscriber(index);
        } else if !self.has_valid_permissions(node) {
            self.coverage.live_streams_outdated += 1;
            self.disconnect_subscriber(index);
        } else if !login.has_issuer(&catalog) || self.is_revocation_overdue(node, &login) {
            self.checks.violate(Invariant::RevokedStreamsEnd, format!("node {node} still serves {login:?}"));
        }
    }

    fn connect_subscriber(&mut self, index: usize, sharded: &ShardedGroup) -> Option<Connection> {
        let key = &self.ranges.live.subscribers[index].key;
        let (route, min_count) = (route(key), self.ranges.model.max_seen(key));
        let payload = format!("personal {}@{key}", if index == COSTLY_USER { "costly " } else { "" });
        let range = sharded.range_of(&sharded.partitioning.locate(&route)).group;
        let nodes = Vec::from_iter(self.replica_nodes(range));
        let node = self.ranges.random.pick(&nodes).filter(|node| self.has_valid_permissions(*node))?;
        let catalog = self.node_catalog(node);
        let login = Login::new(&catalog, index).filter(|login| login.is_allowed(&catalog, sharded))?;
        let (id, caller) = (LiveId(self.next_request_id().0), Some(login.user.identity.clone()));
        let budget = self.open_user_request(node, &login, payload.len())?;
        let request =
            LiveRequest { payload: payload.into(), route: Some(route), caller, needs_all_keys: false };
        self.local_replica(node, range)?.live.accept(id, request, budget);
        self.start_range_call(CallOrigin::Subscriber(id), Some(node), range, Payload::Barrier);
        Some(Connection { id, node, range, login, min_count, last_count: None })
    }

    fn disconnect_subscriber(&mut self, index: usize) {
        if let Some(Connection { id, node, range, .. }) =
            self.ranges.live.subscribers[index].connection.take()
            && let Some(local) = self.local_replica(node, range)
        {
            local.live.close(id);
            self.push_range_event(Duration::ZERO, RangeEvent::PollLive(node, range));
        }
    }

    /// Returns the subscriber of a stream, and its connection.
    fn find_subscriber(&self, id: LiveId) -> Option<(usize, Connection)> {
        self.ranges.live.subscribers.iter().enumerate().find_map(|(index, subscriber)| {
            Some((index, subscriber.connection.as_ref().filter(|connection| connection.id == id)?.clone()))
        })
    }

    /// Opens a stream whose read barrier has succeeded, and otherwise ends it.
    pub(in crate::ranges) fn handle_live_barrier(&mut self, id: LiveId, reply: &Reply) {
        let Some((index, Connection { node, range, .. })) = self.find_subscriber(id) else { return };
        let (Reply::State(_), Some(local)) = (reply, self.local_replica(node, range)) else {
            return self.disconnect_subscriber(index);
        };
        local.live.open(id);
        self.poll_live(node, range);
    }

    pub(super) fn receive_live_answer(&mut self, answer: &LiveAnswer, lane: Lane) {
        let (index, connection) = self.find_subscriber(answer.id).expect("an open stream has a subscriber");
        self.check_lane(index, lane);
        let description = || format!("{connection:?} receives {answer:?}");
        let reply = match (&answer.outcome, answer.is_final) {
            (Outcome::Reply(reply), false) => String::from_utf8_lossy(reply),
            (Outcome::Range(_), true) => {
                self.coverage.live_streams_moved += u64::from(connection.last_count.is_some());
                return self.disconnect_subscriber(index);
            }
            _ => return self.checks.violate(Invariant::Available, description()),
        };
        let Some(count) = reply.strip_suffix(&format!(" for {}", connection.login.user.identity.name()))
        else {
            return self.checks.violate(Invariant::UsersIsolated, description());
        };
        let count: i64 = count.parse().expect("a count");
        let subscriber = &mut self.ranges.live.subscribers[index];
        let min_count = connection.last_count.map_or(connection.min_count, |last| last + 1);
        if !self.ranges.model.check_reply(&subscriber.key, None, min_count, count) {
            self.checks.violate(Invariant::LiveAnswersAdvance, description());
        }
        self.trace.add(&[answer.id.0, answer.applied]);
        self.coverage.live_keys_created += u64::from(connection.last_count == Some(0));
        subscriber.connection = Some(Connection { last_count: Some(count), ..connection });
    }

    /// Describes a subscriber that lacks a valid stream with the model's count, if there is one.
    pub(in crate::ranges) fn describe_lagging_subscriber(&self) -> Option<String> {
        self.ranges.live.subscribers.iter().find_map(|subscriber| {
            let expected = self.ranges.model.count(&subscriber.key)?;
            let is_current = subscriber.connection.as_ref().is_some_and(|connection| {
                connection.last_count == Some(expected) && connection.login.has_issuer(&self.ranges.catalog)
            });
            (!is_current).then(|| format!("{subscriber:?} still waits for {expected}"))
        })
    }
}
