//! Defines a node's configuration.
//!
//! Each row of `node_config!` fully defines one key of the configuration file. It generates the field of
//! [`NodeConfig`], validates the file, and provides the text for `quorate serve --help` and
//! `docs/reference/configuration.md`.

mod key;
mod live;

pub use key::{Key, Value};
pub use live::LiveConfig;
pub(crate) use live::changed;
pub use quorate_node::ordinal::first_id;

use ipnet::IpNet;
use key::Setting;
use quorate_node::{applying::LocalSnapshots, control::ControlPolicy};
use quorate_replica::CheckpointPolicy;
use quorate_storage::SNAPSHOTS_KEPT_MIN;
use quorate_tls::TlsSettings;
use quorate_types::{Labels, NodeId, PlacementMode};
use std::{collections::BTreeSet, path::PathBuf, time::Duration};

/// The upper limit for configurable intervals: 30 days.
const INTERVAL_MS_MAX: u64 = 30 * 24 * 3_600_000;
const MIB: u64 = 1024 * 1024;

/// How many election timeouts a starting node waits for the catalog before it serves the groups that it
/// already knows.
const CATALOG_WAIT_ELECTION_TIMEOUTS: u32 = 4;
/// How often a development node deletes unused plugins.
const DEVELOPMENT_REMOVAL_INTERVAL: Duration = Duration::from_secs(60);

/// Whether a row of `node_config!` has this flag.
macro_rules! has_flag {
    (auto in auto) => {
        true
    };
    (reloadable in reloadable) => {
        true
    };
    ($flag:ident in $(auto)? $(reloadable)?) => {
        false
    };
}

/// Expands to the default value of a row of `node_config!`. For a key whose values are keywords, `"auto"`
/// expands to the `Default` of the field's type.
macro_rules! default_value {
    ("auto") => {
        Default::default()
    };
    ($value:literal) => {
        $value
    };
}

/// Generates `NodeConfig` from rows of the form
/// `key = default in range, or other value => field: type, flag;`, each below a one-line doc comment. With
/// the flag `auto` the key accepts `"auto"`, which `start/resources.rs` resolves. With `reloadable`, code
/// must read the key through [`LiveConfig`], or `reload.rs` must pass each new value to the component that
/// uses it.
macro_rules! node_config {
    ($(
        [$section:ident]
        $(
            #[doc = $comment:literal]
            $key:ident = $default:tt $(in $range:expr $(, or $other:literal)?)?
                => $field:ident: $type:ty $(, $flag:ident)?;
        )+
    )+) => {
        /// The configuration of a node.
        #[derive(Clone, Debug)]
        pub struct NodeConfig {
            /// The cluster's name. A data directory of another cluster is refused.
            pub cluster: String,
            /// This node's ID.
            pub node: NodeId,
            /// Whether `node` is derived from the ordinal of a Kubernetes pod. Each pod has a sequence of
            /// node IDs, and the node switches to a later one if its data directory already has that ID, or
            /// if peers refuse the current ID.
            pub is_ordinal: bool,
            /// The directory that holds all of the node's data.
            pub data_directory: PathBuf,
            /// A cache directory for compiled plugins, shared with other processes of the same user. With
            /// `None`, the node keeps a private cache in its data directory.
            pub compiled_directory: Option<PathBuf>,
            /// The address at which peers and clients reach this node, as `host:port`.
            pub address: String,
            /// The IDs and addresses of the nodes that bootstrap the cluster, including this one. For a
            /// joining node, the nodes that it contacts first.
            pub initial_nodes: Vec<(NodeId, String)>,
            /// The address at which clients reach this node over HTTP, as `host:port`. If empty, `address` is
            /// used.
            pub http_address: String,
            /// The host names accepted in HTTP requests, in addition to those in the cluster's addresses.
            pub http_hosts: Vec<String>,
            /// The web origins that may call this node, such as `https://console.example`.
            pub http_origins: Vec<String>,
            /// The proxies whose `X-Forwarded-For` header is trusted.
            pub http_trusted_proxies: Vec<IpNet>,
            /// The TLS settings, or `None` to run without TLS.
            pub tls: Option<TlsSettings>,
            /// The URL of the trace collector, such as `http://127.0.0.1:4317`. `None` disables tracing.
            pub traces_collector: Option<String>,
            /// The sampling rate for requests that arrive without a trace context: how many per million start
            /// a new trace.
            pub trace_samples_per_million: u32,
            /// The node's configured labels, such as its zone.
            pub labels: Labels,
            /// The placement driver's mode in a new cluster.
            pub initial_placement_mode: PlacementMode,
            /// The disk capacity that replica placement assumes for the data directory; `None` for the size
            /// of the whole file system.
            pub disk_capacity_bytes: Option<u64>,
            /// The version and commit of the binary.
            pub release: &'static str,
            /// Whether an upgrade of Quorate is finalized without an operator, as in `quorate dev`.
            pub finalizes_upgrades: bool,
            /// Whether this is a development node: a single node that gets a new plugin version whenever the
            /// author saves a file. It then caches compiled functions, and deletes unused plugins within
            /// minutes instead of hours.
            pub develops_plugin: bool,
            /// The conventions of typed plugins, with which a trap names its method.
            pub plugin_labels: Option<quorate_machine::Labels>,
            /// The keys that are set to `"auto"`. Their fields hold the defaults until the node starts.
            pub auto: BTreeSet<&'static str>,
            /// Whether `plugin_instances_max` was set explicitly. If not, it is lowered to fit the address space.
            pub plugin_instances_fixed: bool,
            $($(#[doc = $comment] pub $field: $type,)+)+
        }

        impl NodeConfig {
            /// The keys of the configuration file that have a default, ordered by section.
            pub const KEYS: &[Key] = &[$($(Key {
                section: stringify!($section),
                name: stringify!($key),
                comment: $comment.trim_ascii_start(),
                default: stringify!($default),
                accepts_auto: has_flag!(auto in $($flag)?),
                is_reloadable: has_flag!(reloadable in $($flag)?),
                allowed: &[$($range, $($other..=$other)?)?],
                get: |config| <$type as Setting>::to_raw(&config.$field).into(),
                set: |config, value| {
                    config.$field = <$type as Setting>::from_raw(value.try_into()?);
                    Ok(())
                },
            },)+)+];

            /// Creates a configuration with the default value for every optional setting.
            #[must_use]
            pub fn new(
                cluster: &str,
                node: NodeId,
                data_directory: PathBuf,
                initial_nodes: Vec<(NodeId, String)>,
            ) -> Self {
                let own_entry = initial_nodes.iter().find(|(id, _)| *id == node);
                Self {
                    cluster: cluster.to_owned(),
                    node,
                    is_ordinal: false,
                    data_directory,
                    compiled_directory: None,
                    address: own_entry.map(|(_, address)| address.clone()).unwrap_or_default(),
                    initial_nodes,
                    http_address: String::new(),
                    http_hosts: Vec::new(),
                    http_origins: Vec::new(),
                    http_trusted_proxies: Vec::new(),
                    tls: None,
                    traces_collector: None,
                    trace_samples_per_million: 0,
                    labels: Labels::default(),
                    initial_placement_mode: PlacementMode::Act,
                    disk_capacity_bytes: None,
                    release: env!("CARGO_PKG_VERSION"),
                    finalizes_upgrades: false,
                    develops_plugin: false,
                    plugin_labels: None,
                    auto: BTreeSet::new(),
                    plugin_instances_fixed: false,
                    $($($field: <$type as Setting>::from_raw(default_value!($default)),)+)+
                }
            }
        }
    };
}

node_config! {
    [timeouts]
    /// How long a follower waits for its leader before an election. At least 3 times `heartbeat_ms`.
    election_ms = 1_000 in 100..=60_000 => election_timeout: Duration;
    /// Interval between a leader's heartbeats. It grows when very many groups are active.
    heartbeat_ms = 100 in 10..=10_000 => heartbeat_interval: Duration;
    /// Clock drift that leases tolerate per `election_ms`. Less than `election_ms`; 0: a tenth of it.
    lease_margin_ms = 0 => lease_margin: Option<Duration>;
    /// Idle time before a group hibernates (less during bulk creation). At least `election_ms`; 0: never.
    hibernate_after_ms = 10_000 => hibernate_after: Option<Duration>;
    /// Close a new connection that sends no request in this time. gRPC connections may stay idle.
    first_request_ms = 10_000 in 100..=600_000 => first_request_timeout: Duration, reloadable;
    /// Idle timeout of HTTP/1 connections. Keep it above the load balancer's idle timeout.
    http_idle_ms = 120_000 in 100..=86_400_000 => http_idle_timeout: Duration, reloadable;
    /// Timeout for requests that set no deadline. At most `request_max_ms`.
    request_default_ms = 10_000 in 100..=3_600_000 => request_timeout_default: Duration, reloadable;
    // Validating and compiling a plugin that embeds an interpreter takes a minute on a slow machine.
    /// Maximum timeout of any request. An upload may wait up to an hour for its plugin to compile.
    request_max_ms = 300_000 in 100..=3_600_000 => request_timeout_max: Duration, reloadable;
    /// How long a node keeps accepting tokens while it cannot reach the catalog.
    rights_kept_ms = 86_400_000 in 1_000..=INTERVAL_MS_MAX => rights_kept: Duration;
    /// How long the node still reports that it is ready while it reaches no catalog leader; 0: forever.
    ready_without_leader_ms = 5_000 in 100..=3_600_000, or 0 => ready_without_leader: Option<Duration>, reloadable;
    /// How long a stopping node keeps serving while it reports that it is not ready.
    shutdown_delay_ms = 0 in 0..=600_000 => shutdown_delay: Duration;
    /// Grace period for requests in flight when the node shuts down.
    shutdown_ms = 10_000 in 0..=600_000 => shutdown_timeout: Duration;

    [limits]
    /// Maximum size of an uploaded plugin.
    plugin_bytes_max = 67_108_864 in 1024..=256 * MIB => plugin_bytes_max: usize;
    /// Maximum threads that apply one tenant's commands at once. Other tenants still get a thread.
    apply_threads = 2 in 1..=256 => apply_threads: usize, auto;
    /// Commit latency that a busy tenant may add for lightly loaded tenants. 0 disables throttling.
    neighbour_delay_ms = 1 in 1..=10_000, or 0 => neighbour_delay_max: Option<Duration>;
    /// Share of time for a tenant's group, plugin and token management calls while others are active.
    management_time_percent = 5 in 1..=100 => management_time_percent: u32, reloadable;
    /// Threads that answer queries and run lifecycle callbacks.
    observer_threads = 2 in 1..=256 => observer_threads: usize, auto;
    /// Threads that run Raft, each for a share of the groups. 0 or `"auto"`: one per four cores.
    consensus_threads = 0 in 1..=64, or 0 => consensus_threads: usize, auto;
    /// Maximum queued requests per consensus thread. Further requests are refused.
    shard_inbox_max = 16_384 in 16..=1_000_000 => shard_inbox_max: usize, reloadable;
    /// Maximum queued queries per group. Further queries are refused.
    observer_inbox_max = 4_096 in 16..=1_000_000 => observer_inbox_max: usize, reloadable;
    /// Maximum live plugin instances. Unless set to a number, it is lowered to fit the address space.
    plugin_instances_max = 2_000 in 16..=30_000 => plugin_instances_max: u32, auto;
    /// Total memory of plugin instances above which no new instance starts; 0: no limit.
    plugin_memory_bytes_max = 0 in 64 * MIB..=MIB * MIB, or 0 => plugin_memory_bytes_max: Option<u64>, auto;
    /// Whether store machine instances are reset and reused. Affects only speed.
    plugin_rewind = true => plugin_rewind: bool;
    /// Whether resetting an instance finds changed pages with Linux 6.7's page scan, where available.
    plugin_page_scan = true => plugin_page_scan: bool;
    /// Rate limit on plugin log lines, per group.
    plugin_log_lines_per_second_max = 100 in 0..=100_000 => plugin_log_lines_per_second_max: u32, reloadable;
    /// Maximum size of the disk cache of compiled plugins.
    compiled_bytes_max = 1_073_741_824 in 0..=MIB * MIB => compiled_bytes_max: u64, auto;
    /// Memory for caching blocks read from the Raft log and the state of store machines.
    block_cache_bytes = 134_217_728 in 8 * MIB..=MIB * MIB => block_cache_bytes: usize, auto;
    /// Maximum commands in flight per `SubmitStream`.
    stream_in_flight_max = 1_024 in 1..=100_000 => stream_in_flight_max: usize, reloadable;
    /// Maximum concurrent uploads. Further plugins are refused, while restores and forks wait.
    uploads_max = 4 in 1..=64 => uploads_max: usize, reloadable;
    /// Maximum concurrent watches. Beyond it, only tenants below their fair share can open more.
    watchers_max = 1_024 in 1..=100_000 => watchers_max: usize, reloadable;
    /// Maximum groups (lowest IDs first), and maximum tenants, that get their own series in `/metrics`.
    metrics_groups_max = 1_000 in 0..=100_000 => metrics_groups_max: usize, reloadable;
    /// Whether commands and queries are counted and timed for `/metrics`.
    metrics_of_requests = true => metrics_of_requests: bool;
    /// Whether the node records samples and events for the console's plots and timeline.
    history = true => history: bool, reloadable;

    [snapshots]
    /// Log entries between snapshots. A replica without local snapshots flushes its state instead.
    entries = 10_000 in 10..=100_000_000 => snapshot_entries: u64, reloadable;
    /// Also take a snapshot at this interval. 0 disables periodic snapshots.
    interval_ms = 3_600_000 in 1_000..=INTERVAL_MS_MAX, or 0 => snapshot_interval: Option<Duration>, reloadable;
    /// Minimum number of new log entries for a periodic snapshot.
    interval_entries_min = 100 in 1..=100_000_000 => snapshot_interval_entries_min: u64, reloadable;
    /// Log entries retained before a snapshot so that slow followers can catch up, up to 64 MiB.
    log_margin_entries = 1_000 in 0..=100_000_000 => log_margin_entries: u64, reloadable;
    /// Whether store machines keep snapshots on this node's disk: "auto", "always" or "never".
    local = "auto" => local_snapshots: LocalSnapshots, reloadable;
    /// With "auto", a larger store keeps no local snapshots if three or more voters hold its data.
    local_bytes_max = 268_435_456 in 0..=MIB * MIB => local_snapshot_bytes_max: u64, reloadable;
    /// Number of snapshots retained per replica.
    kept = 2 in SNAPSHOTS_KEPT_MIN as u64..=100 => snapshots_kept: usize, reloadable;
    /// Rate limit on snapshot transfers to each node; 0: no limit.
    bytes_per_second_max = 1_073_741_824 in 65_536..=MIB * MIB, or 0 => snapshot_bytes_per_second_max: u64, reloadable;
    /// Rate limit on snapshot transfers to all nodes combined; 0: no limit.
    total_bytes_per_second_max = 1_073_741_824 in 65_536..=MIB * MIB, or 0
        => snapshot_total_bytes_per_second_max: u64, reloadable;
    /// Maximum concurrent outgoing snapshot transfers. Further transfers wait.
    sends_max = 4 in 1..=64 => snapshot_sends_max: usize, reloadable;
    /// Maximum concurrent incoming snapshot transfers. Further transfers are refused and retried.
    receives_max = 4 in 1..=64 => snapshot_receives_max: usize, reloadable;

    [replicas]
    /// Compare the digests of a group's replicas after this many log entries, to detect divergence.
    check_entries = 10_000 in 1..=100_000_000 => check_entries: u64, reloadable;
    /// Also compare digests this long after new entries. 0 disables time-based checks.
    check_interval_ms = 60_000 in 1_000..=INTERVAL_MS_MAX, or 0 => check_interval: Option<Duration>, reloadable;
    /// Whether a broken replica, such as a diverged one, is replaced automatically.
    rebuild = true => rebuild_replicas: bool, reloadable;

    [resharding]
    /// Approximate bytes that a split or merge moves per step. Keys are unavailable while they move.
    slice_bytes = 1_048_576 in 256..=4 * MIB => resharding_slice_bytes: u64, reloadable;
    /// Share of the time that a split or merge spends moving keys. It waits at most 1 s between steps.
    time_percent = 50 in 1..=100 => resharding_time_percent: u64, reloadable;

    [backups]
    /// Rate limit on exports, and separately on log archiving. Must exceed the write rate; 0: no limit.
    export_bytes_per_second_max = 33_554_432 in 65_536..=MIB * MIB, or 0
        => export_bytes_per_second_max: u64, reloadable;
    /// Maximum total size of log kept only for backups. Beyond it, the largest backlog is dropped.
    log_hold_bytes_max = 1_073_741_824 in 0..=MIB * MIB => log_hold_bytes_max: u64, reloadable;
}

impl NodeConfig {
    /// Returns the policy that determines when snapshots are due.
    pub(super) fn checkpoint_policy(&self) -> CheckpointPolicy {
        CheckpointPolicy {
            entries_max: self.snapshot_entries,
            timed_entries_min: self.snapshot_interval_entries_min,
            ..CheckpointPolicy::default()
        }
    }

    /// Returns the policy for the node's controller.
    pub(super) fn control_policy(&self) -> ControlPolicy {
        let default = ControlPolicy::default();
        let removal_interval =
            if self.develops_plugin { DEVELOPMENT_REMOVAL_INTERVAL } else { default.removal_interval };
        ControlPolicy {
            removal_interval,
            catalog_timeout: self.election_timeout * CATALOG_WAIT_ELECTION_TIMEOUTS,
            rebuild_replicas: self.rebuild_replicas,
            finalizes_upgrades: self.finalizes_upgrades,
            initial_placement_mode: self.initial_placement_mode,
            ..default
        }
    }
}
