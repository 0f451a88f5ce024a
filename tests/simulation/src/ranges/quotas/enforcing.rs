//! Drives each node's enforcer, allocator, limiters and size checks, in place of the runtime.

use super::TENANT;
use crate::{cluster::Simulation, network::delay, node::ApplyInput};
use quorate_consensus::{GroupInput, Input, RequestId};
use quorate_node::{
    applying::AppliedEntry,
    quotas::{
        LocalTenant, LocalTenants, Meter, QuotaAllocator, QuotaEffect, QuotaEnforcer, ReplicaUsage,
        WritesInFlight,
    },
    resharding::SizeChecks,
};
use quorate_replica::{Command, EntryBody, Obstacle};
use quorate_types::{GroupId, NodeId, TenantShares, UsageByTenant};
use std::{sync::Arc, time::Duration};

/// The quota state of a node's process. All groups belong to one tenant.
#[derive(Default)]
pub(crate) struct NodeQuotas {
    pub(crate) meter: Arc<Meter>,
    enforcer: QuotaEnforcer,
    allocator: QuotaAllocator,
    size_checks: SizeChecks,
    /// What the pass in progress has reported, and the response that is on its way.
    pass: Option<(LocalTenants, Option<TenantShares>)>,
    /// The monotonic time at which that pass ends, or the next begins.
    due_at: Duration,
}

impl Simulation {
    /// Begins or ends a node's pass, if that is due.
    pub(super) fn run_enforcer(&mut self, node: NodeId) -> Option<()> {
        let (now, is_awake) = (self.clocks(node), self.nodes[&node].suspended_until.is_none());
        let running =
            self.running(node).filter(|running| is_awake && running.quotas.due_at <= now.monotonic)?;
        let Some((tenants, shares)) = running.quotas.pass.take() else { return self.report_usage(node) };
        running.quotas.due_at = now.monotonic + QuotaEnforcer::INTERVAL;
        let effects =
            running.quotas.enforcer.enforce(now, &running.catalog.state(), &tenants, shares.as_ref());
        self.trace.log(format_args!("    enforcer {node}: {shares:?} gives {effects:?}"));
        for effect in effects {
            match effect {
                QuotaEffect::SetFull(group, is_full) => {
                    self.enqueue_apply(node, group, ApplyInput::Full(is_full));
                }
                QuotaEffect::Measure(group) => self.enqueue_apply(node, group, ApplyInput::MeasurementDue),
                QuotaEffect::Expire(group) => {
                    self.notify_raft(node, [Input::group(group, GroupInput::ProposeTimers)]);
                }
                QuotaEffect::Evict(name) => panic!("no group is deleted, but {name} is evicted"),
            }
        }
        self.run_size_checks(node)
    }

    fn report_usage(&mut self, node: NodeId) -> Option<()> {
        let now = self.clocks(node).monotonic;
        let running = self.running(node)?;
        let replicas = running.replicas.iter().filter(|(group, _)| !group.is_catalog());
        let replicas = replicas.map(|(&group, local)| ReplicaUsage {
            group,
            kind: local.kind,
            role: local.raft_role(),
            applied: local.replica().applied_point(),
            size: local.replica().stored_size(),
        });
        let tenant = LocalTenant {
            meter: running.quotas.meter.clone(),
            replicas: replicas.collect(),
            watches: 0,
            connections: 0,
        };
        let tenants = LocalTenants::from([(TENANT.to_owned(), tenant)]);
        let response = running
            .quotas
            .enforcer
            .report(now, &running.catalog.state(), &tenants)
            .map(|usage| self.request_shares(node, usage));
        self.coverage.quota_reports_lost += u64::from(matches!(response, Some(None)));
        let due_at = now + delay(&mut self.ranges.random, 2 * self.faults.message_delay_us_max);
        let quotas = &mut self.running(node)?.quotas;
        (quotas.pass, quotas.due_at) = (Some((tenants, response.flatten())), due_at);
        Some(())
    }

    fn request_shares(&mut self, node: NodeId, usage: UsageByTenant) -> Option<TenantShares> {
        let leader = self.leader_of(GroupId::CATALOG).filter(|leader| {
            self.nodes[leader].suspended_until.is_none()
                && (*leader == node || self.reachable(node).contains(leader))
        })?;
        let (now, catalog) = (self.clocks(leader).monotonic, self.node_catalog(leader));
        let (running, tenant) = (self.running(leader)?, catalog.access().tenant(TENANT)?);
        let term = running.replicas.get(&GroupId::CATALOG)?.raft_role().term;
        let allocator = running.quotas.allocator.in_term(term);
        allocator.record_report(now, &catalog, node, usage);
        let share = allocator.shares(now, &catalog, node, &tenant.name);
        (!self.ranges.random.chance(self.faults.drop_per_mille))
            .then(|| [(tenant.name.clone(), share)].into())
    }

    /// Updates the throttles of a node's ranges, and requests the measurements that are due.
    fn run_size_checks(&mut self, node: NodeId) -> Option<()> {
        let (now, catalog) = (self.clocks(node), self.node_catalog(node));
        let sharded = catalog.sharded_groups().next()?;
        self.running(node)?.quotas.size_checks.prune(&catalog);
        for range in sharded.groups() {
            let running = self.running(node)?;
            let Some(local) = running.replicas.get(&range) else { continue };
            local.limiter.throttle().update_limit(
                &catalog,
                sharded,
                local.replica().plugin().reshards(),
                now.wall_ms,
            );
            let size = local.replica().stored_size();
            if local.leading(range).is_some()
                && running.quotas.size_checks.is_due(now.monotonic, sharded, range, size)
            {
                self.enqueue_apply(node, range, ApplyInput::MeasurementDue);
            }
        }
        Some(())
    }

    /// Proposes a command, unless its range's throttle or its tenant's rate limit refuses it.
    pub(in crate::ranges) fn propose_within_limits(
        &mut self,
        node: NodeId,
        range: GroupId,
        command: Command,
    ) -> Result<RequestId, Obstacle> {
        let now = self.clocks(node).monotonic;
        let local =
            self.local_replica(node, range).filter(|local| local.is_leader()).ok_or(Obstacle::Unavailable)?;
        let (limiter, size) = (local.limiter.clone(), local.replica().stored_size());
        let generation = local.applied().range.as_ref().map_or(0, |range| range.generation);
        let bytes_max = limiter.throttle().in_flight_bytes_max(|| now, || (generation, size));
        let mut writes = bytes_max.map(|bytes_max| WritesInFlight::new(limiter.clone(), bytes_max));
        if writes.as_mut().is_some_and(|writes| !writes.try_add(&command)) {
            self.coverage.commands_throttled += 1;
            if limiter.throttle().should_measure(now, size) {
                self.enqueue_apply(node, range, ApplyInput::MeasurementDue);
            }
            return Err(Obstacle::Throttled);
        }
        if limiter.admit_command(&command, || now).is_err() {
            self.coverage.commands_rate_limited += 1;
            return Err(Obstacle::Throttled);
        }
        let request = self.register_request(node);
        self.ranges.quotas.writes.extend(writes.map(|writes| (request, writes)));
        self.notify_raft(node, [Input::command(range, request, command)]);
        Ok(request)
    }

    /// Samples the keys of an applied entry, and on a leader charges it to its tenant and its users.
    pub(crate) fn charge_entry(&mut self, node: NodeId, group: GroupId, applied: &AppliedEntry) {
        let now = self.clocks(node).monotonic;
        let Some(local) = self.local_replica(node, group).filter(|_| !group.is_catalog()) else { return };
        if let EntryBody::Commands { commands, .. } = &applied.entry.body
            && local.applied().range.is_some()
        {
            local.key_sample.record(commands, Command::route);
        }
        if local.leading(group).is_some() {
            local.limiter.charge_entry(applied, now, || now);
        }
    }
}
