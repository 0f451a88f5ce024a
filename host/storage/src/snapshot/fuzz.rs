//! Fuzz target for snapshot manifests and the applied points in them. See `tests/fuzz/README.md`.

use super::manifest::{DataForm, MANIFEST_KEY, Manifest, TableFiles};
use crate::record::{HEADER_BYTES, seal};
use quorate_consensus::Configuration;
use quorate_replica::ports::{AppliedPoint, SnapshotHeader, SnapshotTail};
use quorate_types::{GroupId, MachineKind, PluginDigest};

const GROUP: GroupId = GroupId(7);

/// Valid inputs: manifests without their checksum.
pub fn seeds() -> Vec<Vec<u8>> {
    let saved = AppliedPoint::initial(Configuration::default());
    let store = SnapshotHeader {
        point: AppliedPoint { index: 9, timers: [(1, 500)].into_iter().collect(), ..saved.clone() },
        kind: MachineKind::Store,
        plugin: PluginDigest::of(b"plugin"),
        state_version: 1,
        tail: None,
    };
    let tail = Some(Box::new(SnapshotTail { saved, saved_bytes: 100 }));
    let memory = SnapshotHeader { kind: MachineKind::Memory, tail, ..store.clone() };
    let manifests = [
        Manifest::new(GROUP, memory, 1_500_000, 40, vec![1, 2]),
        Manifest::for_stream(GROUP, store.clone(), 40),
        Manifest::for_tables(GROUP, store, 900, 40, TableFiles { incarnation: 2, sizes: vec![400, 500] }),
    ];
    manifests.iter().map(|manifest| manifest.encoded[HEADER_BYTES..].to_vec()).collect()
}

/// Returns whether the manifest was accepted. Panics if a property is violated.
pub fn run(input: &[u8]) -> bool {
    let Ok(manifest) = Manifest::read(GROUP, seal(MANIFEST_KEY, &[input]).into()) else { return false };
    let header = &manifest.info.header;
    for point in header.tail.iter().map(|tail| &tail.saved).chain([&header.point]) {
        assert_eq!(AppliedPoint::decode(&point.encode()).expect("the point was just encoded"), *point);
    }
    // Every byte of the data must be covered by exactly one checksum.
    let (mut offset, mut checksums) = (0, Vec::new());
    while let Some(chunk) = manifest.chunk_at(offset) {
        assert_eq!(chunk.start, offset);
        offset += chunk.bytes as u64;
        assert_eq!(manifest.chunk_at(offset - 1), Some(chunk));
        checksums.push(chunk.crc32c);
    }
    assert_eq!(checksums, manifest.chunk_crc32c);
    if manifest.form == DataForm::File {
        assert_eq!(offset, manifest.info.bytes);
        assert!(manifest.sessions_bytes <= offset);
    }
    true
}

#[test]
fn fuzz_seed_inputs_are_accepted() {
    for seed in seeds() {
        assert!(run(&seed), "{}", seed.escape_ascii());
    }
}
