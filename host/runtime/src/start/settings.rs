//! Derives the settings of the Raft workers, the transport and the engine from the node's configuration.

use crate::NodeConfig;
use quorate_consensus::RaftWorkerConfig;
use quorate_machine::{CodeCacheConfig, Engine, EngineConfig, EngineError};
use quorate_replica::ports::COMMAND_BYTES_MAX;
use quorate_storage::DataDirectory;
use quorate_tls::Certificates;
use quorate_transport::{PeerIdentity, PeersConfig};
use std::{
    hash::{BuildHasher, Hasher, RandomState},
    sync::Arc,
    time::Duration,
};

/// A generous allowance for the framing around the largest command in a peer message.
const MESSAGE_FRAME_BYTES: usize = 1024 * 1024;
/// By default, a leader lease is shorter than the election timeout by
/// `election_timeout / LEASE_MARGIN_DIVISOR`.
const LEASE_MARGIN_DIVISOR: u32 = 10;

/// Returns the size of the largest command that any group may accept.
fn command_bytes_max() -> usize {
    usize::try_from(COMMAND_BYTES_MAX).unwrap_or(usize::MAX)
}

/// Returns a random nonzero number, which differs between nodes and between restarts.
fn random_nonzero() -> u64 {
    RandomState::new().build_hasher().finish().max(1)
}

/// Returns the node's tick offset. Steps of 3/8 of a tick stagger the ticks of nodes with consecutive IDs.
fn tick_phase(config: &NodeConfig) -> Duration {
    config.heartbeat_interval * u32::try_from(config.node.0 % 8 * 3 % 8).unwrap_or_default() / 8
}

pub(super) fn raft_worker_config(config: &NodeConfig) -> RaftWorkerConfig {
    let seed = random_nonzero();
    RaftWorkerConfig {
        election_timeout: config.election_timeout,
        heartbeat_interval: config.heartbeat_interval,
        tick_phase: tick_phase(config),
        lease_margin: config.lease_margin.unwrap_or(config.election_timeout / LEASE_MARGIN_DIVISOR),
        hibernate_after: config.hibernate_after,
        neighbor_delay_max: config.neighbour_delay_max.unwrap_or_default(),
        log_margin_entries: config.log_margin_entries,
        command_bytes_max: command_bytes_max(),
        ..RaftWorkerConfig::new(config.node, seed)
    }
}

/// Returns the identity that the node presents to its peers.
pub(super) fn peer_identity(config: &NodeConfig, directory: &DataDirectory) -> PeerIdentity {
    PeerIdentity {
        cluster: config.cluster.clone(),
        node: config.node,
        directory: directory.id(),
        address: config.address.clone(),
        client_address: config.http_address.clone(),
        incarnation: random_nonzero(),
        cluster_identity: Arc::default(),
    }
}

pub(super) fn peers_config(config: &NodeConfig, certificates: Option<Arc<Certificates>>) -> PeersConfig {
    let defaults = PeersConfig::default();
    let append_lanes = defaults.append_lanes.max(config.consensus_threads);
    let message_bytes_max = command_bytes_max() + MESSAGE_FRAME_BYTES;
    PeersConfig {
        plugin_bytes_max: config.plugin_bytes_max,
        message_bytes_max,
        snapshot_bytes_per_second_max: config.snapshot_bytes_per_second_max,
        snapshot_total_bytes_per_second_max: config.snapshot_total_bytes_per_second_max,
        snapshot_sends_max: config.snapshot_sends_max,
        snapshot_receives_max: config.snapshot_receives_max,
        certificates,
        append_lanes,
        // If there are more lanes (connections that carry log entries to a peer) than by default, their send
        // queues share the same total memory, provided that each can still hold the largest message.
        lane_bytes_max: (defaults.lane_bytes_max * defaults.append_lanes / append_lanes)
            .max(message_bytes_max),
        ..defaults
    }
}

/// Starts the engine with the shared compilation cache if that is usable, and otherwise with the cache in the
/// data directory.
pub(super) fn start_engine(config: &NodeConfig, directory: &DataDirectory) -> Result<Engine, EngineError> {
    let bytes_max = config.compiled_bytes_max;
    if let Some(directory) = config.compiled_directory.clone() {
        match Engine::new(&engine_config(config, CodeCacheConfig { directory, owner: None, bytes_max })) {
            Err(error @ EngineError::CodeCache { .. }) => {
                tracing::warn!(%error, "shared compilation cache unavailable; using the data directory instead");
            }
            result => return result,
        }
    }
    // Tag the cache with its owner, so that a node loads only its own code even if directories are copied or
    // swapped.
    let owner = Some(format!("{} {}", directory.id(), directory.identity().node));
    Engine::new(&engine_config(
        config,
        CodeCacheConfig { directory: directory.compiled_code_path(), owner, bytes_max },
    ))
}

/// The memory in which a development node caches compiled functions.
const FUNCTION_CACHE_BYTES_MAX: usize = 256 << 20;

fn engine_config(config: &NodeConfig, code_cache: CodeCacheConfig) -> EngineConfig {
    let mut engine = EngineConfig {
        instances_max: config.plugin_instances_max,
        instances_memory_bytes_max: config.plugin_memory_bytes_max.unwrap_or(u64::MAX),
        rewind_instances: config.plugin_rewind,
        use_page_scan: config.plugin_page_scan,
        code_cache: Some(code_cache),
        function_cache_bytes_max: config.develops_plugin.then_some(FUNCTION_CACHE_BYTES_MAX),
        labels: config.plugin_labels,
        ..EngineConfig::default()
    };
    engine.plugin.bytes_max = config.plugin_bytes_max;
    engine
}
