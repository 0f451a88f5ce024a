//! Tests of divergence detection: replicas record their digests, and a `VerifyDigest` entry stops any replica
//! whose digest differs from the majority's.

use super::harness::{Host, KINDS, reply_text};
use crate::{
    EntryBody, ReplicaFault,
    ports::{Attested, Snapshots, StateDigest},
};
use quorate_types::MachineKind;

/// Applies a `ComputeDigest` entry, and returns the digest that the replica recorded.
fn record_digest(host: &mut Host) -> Attested {
    let digest = host.replica.applied().digest;
    let index = host.append(EntryBody::ComputeDigest { time_ms: 5 }).index;
    assert_eq!(host.replica.applied().attested, Some(Attested { index, digest }));
    Attested { index, digest }
}

fn verify_digest(host: &mut Host, attested: Attested, agreed: u64) -> Result<(), ReplicaFault> {
    let Attested { index, digest } = attested;
    let entry =
        host.disk.history.push(1, EntryBody::VerifyDigest { time_ms: 6, index, digest: digest.0, agreed });
    host.replica.apply(&entry).map(|_| ())
}

fn with_wrong_digest(attested: Attested) -> Attested {
    Attested { digest: StateDigest([9; 32]), ..attested }
}

#[test]
fn replica_with_majority_digest_continues() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        let first = record_digest(&mut host);
        verify_digest(&mut host, first, 0).expect("the digests match");
        let second = record_digest(&mut host);
        verify_digest(&mut host, with_wrong_digest(first), 0)
            .expect("the check is ignored, because a newer digest has been recorded");
        assert_ne!(first.digest, second.digest, "the digest covers all earlier entries");
        assert_eq!(reply_text(&host.apply_one("add a 1")), "2");
    }
}

#[test]
fn diverged_replica_stops_and_reports_last_index_at_which_replicas_agreed() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        let attested = record_digest(&mut host);
        host.apply(&["add a 1"]);
        let fault =
            verify_digest(&mut host, with_wrong_digest(attested), 2).expect_err("the replica has diverged");
        assert!(matches!(fault, ReplicaFault::Outvoted { agreed: 2, index } if index == attested.index));
        let message = fault.to_string();
        assert!(message.contains("all replicas still agreed at entry 2"), "{message}");
        let entry = host.disk.history.push(1, EntryBody::Empty);
        assert!(matches!(host.replica.apply(&entry), Err(ReplicaFault::Stopped { .. })));
    }
}

#[test]
fn recorded_digest_survives_restart_and_snapshot() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        let attested = record_digest(&mut host);
        match kind {
            MachineKind::Memory => drop(host.checkpoint()),
            MachineKind::Store => host.disk.state.flush(),
        }
        host.reopen().expect("the replica reopens");
        assert_eq!(host.replica.applied().attested, Some(attested));
        verify_digest(&mut host, with_wrong_digest(attested), 0)
            .expect_err("the recorded digest survived the restart");
    }
}

#[test]
fn only_command_and_timer_entries_count_toward_next_digest_comparison() {
    let mut host = Host::new(MachineKind::Store);
    host.append(EntryBody::Empty);
    assert_eq!(host.replica.unattested_entries(), 0);
    host.apply(&["add a 1"]);
    host.fire_timers(5);
    assert_eq!(host.replica.unattested_entries(), 2);
    record_digest(&mut host);
    host.append(EntryBody::Checkpoint { time_ms: 5 });
    assert_eq!(host.replica.unattested_entries(), 0);
}

#[test]
fn diverged_state_can_be_saved_for_diagnosis() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.apply(&["add a 1"]);
        let attested = record_digest(&mut host);
        verify_digest(&mut host, with_wrong_digest(attested), 0).expect_err("the replica has diverged");
        let snapshots = host.disk.snapshots.clone();
        let snapshot = host
            .into_replica()
            .write_diagnostic_snapshot()
            .expect("no fault")
            .expect("the replica has a state to save");
        assert_eq!(
            snapshot.header.point.index, attested.index,
            "the snapshot ends before the `VerifyDigest` entry"
        );
        assert_eq!(snapshots.newest().expect("no fault"), Some(snapshot));
    }
}
