//! Builds a node's report in response to the placement driver's survey.

use super::profile::DISK_BYTES;
use crate::{cluster::Simulation, disk::lock, node::LocalReplica};
use quorate_consensus::{Input, Request};
use quorate_node::placement::{GroupSample, priorities, range_report};
use quorate_types::{DirectoryId, GroupId, LeaderTransfer, NodeId, NodeReport, NodeVitals, Survey};
use std::time::Duration;

impl LocalReplica {
    /// Returns a sample with the replica's real size. Simulated calls take no CPU time.
    fn measured_sample(&self, group: GroupId) -> GroupSample {
        let (replica, size) = (self.replica(), self.replica().stored_size());
        let crowded_until_ms = self.applied().tables.keys.crowded_until_ms(replica.limits());
        GroupSample {
            group,
            term: self.term,
            range: self.leading(group).and_then(|leader| {
                range_report(&leader, size, &self.key_sample, replica.plugin().reshards(), crowded_until_ms)
            }),
            bytes: size.for_display().total_bytes(),
            command_time: Duration::ZERO,
            query_time: Duration::ZERO,
            priorities: priorities(&self.applied().configuration),
        }
    }
}

impl Simulation {
    /// Builds the node's report, and starts the leadership transfers that the survey requests. Returns `None`
    /// if the node is down.
    pub(super) fn answer_survey(&mut self, id: NodeId, survey: &Survey) -> Option<NodeReport> {
        let uptime = self.clocks(id).monotonic;
        let (vitals, samples) = (self.vitals(id, uptime)?, self.samples(id, uptime));
        let report = self.running(id)?.reporter.report(uptime, survey, vitals, samples);
        survey.transfers.iter().for_each(|transfer| self.start_transfer(id, *transfer));
        Some(report)
    }

    fn vitals(&self, id: NodeId, uptime: Duration) -> Option<NodeVitals> {
        let running = self.nodes[&id].running.as_ref()?;
        let external_disk_bytes = self.placement.external_disk_bytes.get(&id).copied().unwrap_or(0);
        let has_failed =
            |node: &NodeId| self.nodes[node].running.as_ref().is_some_and(|other| other.is_disk_stalled);
        let is_in_contact = |other: &NodeId| {
            *other != id && self.nodes[other].suspended_until.is_none() && !has_failed(other)
        };
        Some(NodeVitals {
            directory: DirectoryId(id.0),
            uptime_ms: u64::try_from(uptime.as_millis()).unwrap_or(u64::MAX),
            disk_total_bytes: DISK_BYTES,
            disk_used_bytes: (external_disk_bytes + self.state_bytes(id)).min(DISK_BYTES),
            is_failed: running.is_disk_stalled,
            is_ready: running.catalog.state().node(id).is_some(),
            is_clock_wrong: running.clock_report.is_wrong(id),
            reachable_peers: self.reachable(id).into_iter().filter(is_in_contact).collect(),
        })
    }

    /// The size of the states on a node's disk. A new replica takes no space until it has received something.
    pub(super) fn state_bytes(&self, id: NodeId) -> u64 {
        let disk = &self.nodes[&id].disk;
        let has_state = |group: &GroupId| {
            let log = disk.log(*group).map(|log| lock(log));
            !group.is_catalog() && log.is_some_and(|log| !log.is_witness && log.last().index > 0)
        };
        disk.replicas()
            .into_keys()
            .filter(has_state)
            .map(|group| self.placement.profile.workload(group).bytes)
            .sum()
    }

    fn samples(&self, id: NodeId, uptime: Duration) -> Vec<GroupSample> {
        let profile = &self.placement.profile;
        let cpu_time = |load: u64| uptime.mul_f64(Duration::from_micros(load).as_secs_f64());
        let replicas = self.nodes[&id].running.iter().flat_map(|running| &running.replicas);
        let led = replicas.filter(|(group, local)| !group.is_catalog() && local.is_leader());
        if self.has_quotas() {
            return led.map(|(&group, local)| local.measured_sample(group)).collect();
        }
        led.map(|(&group, local)| GroupSample {
            group,
            term: local.term,
            range: None,
            bytes: profile.bytes_at(group, self.placement.sizes_fixed_at.unwrap_or(self.now)),
            command_time: cpu_time(profile.workload(group).command_load),
            query_time: cpu_time(profile.workload(group).query_load),
            priorities: priorities(&local.applied().configuration),
        })
        .collect()
    }

    fn start_transfer(&mut self, id: NodeId, LeaderTransfer { group, term, to }: LeaderTransfer) {
        let Some(local) =
            self.local_replica(id, group).filter(|local| local.is_leader() && local.term == term)
        else {
            return;
        };
        let members = &local.applied().configuration.members;
        let Some(target) = members.iter().find(|member| member.node == to).copied() else { return };
        let request = self.register_request(id);
        self.notify_raft(
            id,
            [Input::request(group, request, Request::TransferLeader { to: Some(target.replica) })],
        );
    }
}
