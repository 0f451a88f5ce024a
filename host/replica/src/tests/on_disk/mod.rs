//! Tests of retained events and idempotency keys on disk, and their helpers.

mod differential;
mod host_keys;
mod import;
mod limits;
mod reading;

use super::harness::Host;
use crate::{
    Command, HOST_KEY_PREFIX,
    in_memory::InMemoryReplica,
    portable::PairFramer,
    ports::{AppliedPoint, GroupLimits, HostFault},
    tables::Tables,
};
use bytes::Bytes;
use quorate_types::MachineKind;
use std::collections::BTreeMap;

type Pairs = BTreeMap<Bytes, Bytes>;

/// The highest limit that keeps the tables in memory, and the lowest that moves them to disk.
const IN_MEMORY: (&str, u64) = ("idempotency_keys_max", 1_000_000);
const ON_DISK: (&str, u64) = ("idempotency_keys_max", 1_000_001);
/// The time for which the hosts below retain events and keys.
const RETENTION_MS: u64 = 1_000;

/// Creates a store machine that retains events, with the limit `place`.
fn host_with(place: (&str, u64)) -> Host {
    let limits = [place, ("event_retention_ms", RETENTION_MS), ("idempotency_retention_ms", RETENTION_MS)];
    Host::with_limits(MachineKind::Store, &limits)
}

fn keyed(key: &str, command: &str) -> Command {
    Command::keyed(command.to_owned(), key.parse().unwrap())
}

fn tables(replica: &InMemoryReplica) -> &Tables {
    &replica.replica.applied().tables
}

/// Returns the host's pairs and the plugin's.
fn split_pairs(replica: &InMemoryReplica) -> (Pairs, Pairs) {
    replica.disk.state.pairs().into_iter().partition(|(key, _)| key.starts_with(HOST_KEY_PREFIX))
}

/// Encodes pairs as a backup has them.
fn plain(pairs: &Pairs) -> Vec<u8> {
    let mut bytes = Vec::new();
    for part in pairs.iter().flat_map(|(key, value)| [key, value]) {
        bytes.extend_from_slice(&u32::try_from(part.len()).unwrap().to_le_bytes());
        bytes.extend_from_slice(part);
    }
    bytes
}

/// Validates plain pairs in chunks, as an import does, and returns the snapshot stream.
fn frame(
    tables: &Tables,
    limits: &GroupLimits,
    plain: &[u8],
    chunk_bytes: usize,
) -> Result<Vec<u8>, HostFault> {
    let (mut framer, mut stream) =
        (PairFramer::with_limits(limits).with_tables(tables, limits, 7), Vec::new());
    for chunk in plain.chunks(chunk_bytes) {
        stream.extend(framer.push(chunk)?);
    }
    stream.extend(framer.finish()?);
    Ok(stream.concat())
}

/// Checks that the tables are on disk, and that their summary describes the store and survives its encoding.
#[track_caller]
pub(super) fn assert_summary_is_exact(replica: &InMemoryReplica) {
    let (tables, pairs) = (tables(replica), plain(&split_pairs(replica).0));
    assert!(tables.is_on_disk());
    assert_eq!(tables.stored_bytes(), pairs.len() as u64);
    frame(tables, replica.replica.limits(), &pairs, usize::MAX).unwrap();
    let mut decoded = AppliedPoint::decode(&replica.replica.applied().encode()).unwrap().tables;
    decoded.decode(tables.encode()).unwrap();
    assert_eq!(decoded, *tables);
}
