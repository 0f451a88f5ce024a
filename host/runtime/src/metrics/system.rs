//! Builds the metrics of the process, its disk, its clock and its connections to other nodes.

use super::{Family, Labels, NodeMetrics};
use crate::counters::label;
use quorate_os::{cpu_time, open_files, resident_bytes};
use quorate_tls::{Lifetime, Role};
use quorate_types::Level;
use rustix::{
    fs::statvfs,
    process::{Resource, getrlimit},
};
use std::time::{SystemTime, UNIX_EPOCH};

const MILLIS_PER_SECOND: f64 = 1e3;

/// Returns one unlabeled series, or no series if `value` is `None`.
fn optional_series<V>(value: Option<V>) -> impl Iterator<Item = (Labels, V)> {
    value.into_iter().map(|value| (Labels::new(), value))
}

impl NodeMetrics {
    pub(super) fn system(&self) -> Vec<Family> {
        let started = self.metrics.started.duration_since(UNIX_EPOCH).unwrap_or_default();
        let instances = self.engine.instance_stats();
        let mut families = vec![
            Family::counters(
                "process_cpu_seconds_total",
                "CPU time used by the process, in seconds.",
                optional_series(cpu_time().map(|time| time.as_secs_f64())),
            ),
            Family::gauges(
                "process_resident_memory_bytes",
                "Resident memory size, in bytes.",
                optional_series(resident_bytes()),
            ),
            Family::gauges("process_open_fds", "Open file descriptors.", optional_series(open_files())),
            Family::gauges(
                "process_max_fds",
                "Maximum number of open file descriptors.",
                optional_series(getrlimit(Resource::Nofile).current),
            ),
            Family::gauge(
                "process_start_time_seconds",
                "Start time of the process, in seconds since the Unix epoch.",
                started.as_secs_f64(),
            ),
            Family::gauge(
                "quorate_state_damaged",
                "1 if the node has found corruption in its state database, otherwise 0.",
                u64::from(self.views.directory.is_state_damaged()),
            ),
            Family::gauge(
                "quorate_upgrade_unfinalized",
                "1 if the node runs a newer release and the cluster's upgrade to it is not finalized, \
                 otherwise 0.",
                u64::from(self.views.directory.level() < Level::SUPPORTED_MAX),
            ),
            Family::gauge(
                "quorate_plugin_instances",
                "Plugin instances in use.",
                u64::from(self.engine.instances()),
            ),
            Family::gauge(
                "quorate_plugin_instances_idle",
                "Rewound plugin instances that wait to be reused.",
                instances.idle,
            ),
            Family::counter(
                "quorate_plugin_instances_created_total",
                "New plugin instances.",
                instances.created,
            ),
            Family::counter(
                "quorate_plugin_instances_reused_total",
                "Uses of a rewound plugin instance instead of a new one.",
                instances.reused,
            ),
            Family::gauge(
                "quorate_plugin_instances_max",
                "Maximum number of live plugin instances.",
                u64::from(self.cluster.config.plugin_instances_max),
            ),
            Family::gauge(
                "quorate_plugin_memory_bytes",
                "Linear memory of the plugin instances in use, in bytes.",
                quorate_machine::memory_bytes(),
            ),
        ];
        families.extend(self.node());
        families.extend(self.certificates());
        families.extend(self.peers());
        families
    }

    /// Returns the metrics of the node's disk, clock and availability.
    fn node(&self) -> Vec<Family> {
        // The call can hang on a stalled network file system, and the scrape must still report the stall.
        let is_stalled = *self.health.stalled().borrow();
        let disk = if is_stalled { None } else { statvfs(&self.cluster.config.data_directory).ok() };
        let bytes = |blocks: fn(&rustix::fs::StatVfs) -> u64| {
            disk.as_ref().map(|disk| blocks(disk).saturating_mul(disk.f_frsize))
        };
        let ahead_ms =
            self.cluster.clocks.borrow().offsets_ms.get(&self.cluster.node()).copied().unwrap_or_default();
        let is_available = self.health.failure().is_none() && self.cluster.not_joined_error().is_none();
        let peers = self.cluster.peers.status();
        vec![
            Family::gauges(
                "quorate_disk_free_bytes",
                "Free space on the data directory's disk, in bytes.",
                optional_series(bytes(|disk| disk.f_bavail)),
            ),
            Family::gauges(
                "quorate_disk_size_bytes",
                "Size of the data directory's disk, in bytes.",
                optional_series(bytes(|disk| disk.f_blocks)),
            ),
            Family::gauge(
                "quorate_clock_offset_seconds",
                "Wall clock offset from the majority of nodes, positive if ahead. 0 if under half a second.",
                ahead_ms as f64 / MILLIS_PER_SECOND,
            ),
            Family::gauge(
                "quorate_takes_part",
                "1 if the node has joined its cluster and its disk is not full, stalled or failed, \
                 otherwise 0.",
                u64::from(is_available),
            ),
            Family::gauge(
                "quorate_peers_running_twice",
                "Peers for which this node has refused a copy of the data directory in the last ten minutes.",
                peers.iter().filter(|peer| self.cluster.has_duplicate_process(peer.node)).count(),
            ),
            Family::gauges(
                "quorate_build_info",
                "The running version of Quorate, as a label.",
                [(label("version", env!("CARGO_PKG_VERSION")), 1_u64)],
            ),
        ]
    }

    fn certificates(&self) -> [Family; 2] {
        let earliest = |time: fn(&Lifetime) -> SystemTime| {
            let roles = [("node", Role::Node), ("public", Role::Public), ("authority", Role::Authority)];
            roles.into_iter().filter_map(move |(name, role)| {
                let time = self.certificates.as_ref()?.lifetimes(role).iter().map(time).min()?;
                Some((
                    label("certificate", name),
                    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs(),
                ))
            })
        };
        [
            Family::gauges(
                "quorate_certificate_expiration_timestamp_seconds",
                "Earliest expiry in the node's chain, the public chain or the trusted CAs, in Unix time.",
                earliest(|lifetime| lifetime.not_after),
            ),
            Family::gauges(
                "quorate_certificate_renewal_timestamp_seconds",
                "When renewal becomes overdue, in Unix time: a fifth of the lifetime before expiry, at most 14 days.",
                earliest(Lifetime::renew_by),
            ),
        ]
    }

    fn peers(&self) -> Vec<Family> {
        let peers = self.cluster.peers.status();
        let labels = |index: usize| label("peer", peers[index].node.to_string());
        let series = |value: &dyn Fn(usize) -> u64| -> Vec<(Labels, u64)> {
            (0..peers.len()).map(|index| (labels(index), value(index))).collect()
        };
        vec![
            Family::gauges(
                "quorate_peer_connected",
                "1 if this node is connected to the peer, otherwise 0.",
                series(&|index| u64::from(peers[index].is_connected())),
            ),
            Family::gauges(
                "quorate_peer_queue_messages",
                "Messages queued for the peer.",
                series(&|index| peers[index].lanes.iter().map(|lane| lane.queued_messages as u64).sum()),
            ),
            Family::counters(
                "quorate_peer_messages_sent_total",
                "Messages sent to the peer.",
                series(&|index| peers[index].lanes.iter().map(|lane| lane.sent_messages).sum()),
            ),
            Family::counters(
                "quorate_peer_messages_dropped_total",
                "Messages to the peer that were dropped. They are resent if still needed.",
                series(&|index| peers[index].lanes.iter().map(|lane| lane.dropped_messages).sum()),
            ),
        ]
    }
}
