//! Keeps each node's copy of the issuers recent, in place of the runtime's authorizer.
//!
//! As soon as one node has applied a new issuer, its user signs in at all others, which still lag.

use super::users::{ISSUER_URL, Login};
use crate::{
    checks::Invariant,
    cluster::Simulation,
    ranges::calls::{CallOrigin, Payload, Reply},
};
use quorate_catalog::Principal;
use quorate_node::{JwtFacts, JwtFreshness, PermissionsAge};
use quorate_types::{GroupId, JwtRefusal, NodeId};
use std::time::Duration;

/// How long a node trusts its permissions without a quorum. Some partitions last longer.
const PERMISSIONS_VALIDITY: Duration = Duration::from_secs(6);

/// What a node's process knows about the age of its permissions.
pub(crate) struct NodeAccess {
    jwts: JwtFreshness,
    pub(in crate::ranges) age: PermissionsAge,
    is_refreshing: bool,
}

impl Default for NodeAccess {
    fn default() -> Self {
        Self {
            jwts: JwtFreshness::default(),
            age: PermissionsAge::new(Duration::ZERO, PERMISSIONS_VALIDITY),
            is_refreshing: false,
        }
    }
}

/// A node's quorum read of the catalog.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CatalogRead {
    node: NodeId,
    incarnation: u64,
    /// On the node's monotonic clock.
    started: Duration,
    /// The place in `Live::issuers` of the login that waits for the read, or `None` for a background refresh.
    issuer: Option<usize>,
}

impl Simulation {
    pub(super) fn refresh_permissions(&mut self, node: NodeId) {
        let now = self.clocks(node).monotonic;
        let Some(running) = self.running(node) else { return };
        let has_issuers = running.catalog.state().access().has_issuers();
        if !running.access.is_refreshing && running.access.age.is_refresh_due(now, has_issuers) {
            running.access.is_refreshing = true;
            self.begin_catalog_read(node, None);
        }
    }

    pub(super) fn has_valid_permissions(&mut self, node: NodeId) -> bool {
        let now = self.clocks(node).monotonic;
        self.running(node).is_some_and(|running| running.access.age.is_valid(now))
    }

    /// Whether the login's issuer was removed so long ago that even an isolated node must refuse it.
    pub(super) fn is_revocation_overdue(&self, node: NodeId, login: &Login) -> bool {
        let issuer = self.ranges.live.issuers.iter().find(|(first, _)| first.audience == login.audience);
        let clock = &self.nodes[&node].clock;
        // A node that has just started trusts the permissions on its disk.
        clock.monotonic(self.now) > PERMISSIONS_VALIDITY
            && issuer
                .and_then(|(_, removed_at)| *removed_at)
                .is_some_and(|at| self.now - at > clock.true_time(PERMISSIONS_VALIDITY))
    }

    /// Follows a new entry of the catalog.
    pub(in crate::ranges) fn sign_in_with_new_issuer(&mut self) {
        let (catalog, issuers) = (&self.ranges.catalog, &mut self.ranges.live.issuers);
        if let Some((login, removed_at)) = issuers.last_mut() {
            if login.has_issuer(catalog) {
                return;
            }
            removed_at.get_or_insert(self.now);
        }
        let Some(login) = Login::new(catalog, 0) else { return };
        let issuer = issuers.len();
        issuers.push((login, None));
        self.plan.node_ids().for_each(|node| self.sign_in(node, issuer));
    }

    fn sign_in(&mut self, node: NodeId, issuer: usize) {
        let (catalog, now) = (self.node_catalog(node), self.clocks(node).monotonic);
        let (login, _) = &self.ranges.live.issuers[issuer];
        let result = if login.has_issuer(&catalog) {
            Ok(Principal::User(login.user.clone()))
        } else {
            Err(JwtRefusal::Issuer.into())
        };
        let facts = JwtFacts { catalog: &catalog, requires_tokens: true, issuer_url: Some(ISSUER_URL) };
        let Some(running) = self.running(node) else { return };
        if running.access.jwts.should_catch_up(now, &facts, &result) {
            self.begin_catalog_read(node, Some(issuer));
        } else if self.network.is_fully_connected() {
            self.check_sign_in(node, issuer);
        }
    }

    /// Returns whether a node that can reach a quorum accepts the login. It must, unless the issuer is removed.
    fn check_sign_in(&mut self, node: NodeId, issuer: usize) -> bool {
        let catalog = self.node_catalog(node);
        let (login, removed_at) = &self.ranges.live.issuers[issuer];
        let is_accepted = login.has_issuer(&catalog);
        if !is_accepted && removed_at.is_none() {
            self.checks.violate(Invariant::NewUsersAccepted, format!("node {node} refuses {login:?}"));
        }
        is_accepted
    }

    fn begin_catalog_read(&mut self, node: NodeId, issuer: Option<usize>) {
        let read = CatalogRead {
            node,
            incarnation: self.nodes[&node].incarnation,
            started: self.clocks(node).monotonic,
            issuer,
        };
        self.start_range_call(CallOrigin::Authorizer(read), Some(node), GroupId::CATALOG, Payload::Barrier);
    }

    pub(in crate::ranges) fn finish_catalog_read(&mut self, read: CatalogRead, reply: &Reply) {
        let is_alive = self.nodes[&read.node].incarnation == read.incarnation;
        let Some(running) = self.running(read.node).filter(|_| is_alive) else { return };
        running.access.is_refreshing &= read.issuer.is_some();
        if !matches!(reply, Reply::State(_)) {
            return running.access.age.record_failure();
        }
        running.access.age.confirm(read.started);
        let is_accepted = read.issuer.is_some_and(|issuer| self.check_sign_in(read.node, issuer));
        self.coverage.jwts_caught_up += u64::from(is_accepted);
    }
}
