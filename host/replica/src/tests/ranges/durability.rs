//! Tests that slices survive restarts, rebuilds, checkpoints, snapshots and replays.

use super::*;
use crate::{
    CheckpointResult,
    replayer::{ReplayIdentity, ReplayPorts, Replayer},
    testing::Random,
};

impl Range {
    /// Starts a background checkpoint, or finishes the one in progress.
    fn advance_checkpoint(&mut self) {
        let body = match self.0.replica.checkpoint_in_progress() {
            Some((checkpoint, _)) => EntryBody::TakeOver { time_ms: NOW_MS, checkpoint },
            None => EntryBody::BackgroundCheckpoint { time_ms: NOW_MS },
        };
        assert!(!matches!(self.0.append(body).unwrap().checkpoint, Some(CheckpointResult::Failed(_))));
    }

    fn disturb(&mut self, random: &mut Random) {
        match random.below(8) {
            0 => self.replace(),
            1 | 2 => self.restart(),
            3 | 4 => self.advance_checkpoint(),
            5 => self.0.drop_instances(),
            _ => {}
        }
    }
}

#[test]
fn merge_in_small_parts_survives_restarts_snapshots_and_checkpoints() {
    for (seed, kind) in (0..60).zip(KINDS.into_iter().cycle()) {
        let ((mut source, mut target), mut random) = (Range::pair(kind), Random::new(seed));
        let mut counts = [("a", 1), ("f", 0), ("m", 1), ("t", 0), ("z", 1)];
        while !target.state().bounds.is_all() {
            match source.state().outgoing.clone().map(|slice| (target.state().verdict_on(&slice), slice.id)) {
                None => source.order(RangeOrder::Release(source.next_release("", 1))),
                Some((Some(verdict), _)) => source.settle(verdict),
                Some((None, id)) if random.below(8) == 0 => {
                    target.order(RangeOrder::Close { resharding: id.resharding });
                }
                Some((None, id)) => {
                    // The first part is sometimes repeated.
                    let offset = target.state().received_bytes(id) * random.below(4).min(1);
                    let mut part = source.point().outgoing_part(offset).unwrap();
                    part.data.truncate(1 + random.below_usize(40));
                    target.order(RangeOrder::Adopt(part));
                }
            }
            for range in [&mut source, &mut target] {
                range.disturb(&mut random);
                let (key, count) = &mut counts[random.below_usize(5)];
                if range.state().bounds.contains(key.as_bytes()) {
                    assert_eq!(range.get(key), count.to_string(), "seed {seed}");
                    *count += 1;
                    assert_eq!(range.add(key), count.to_string(), "seed {seed}");
                }
            }
        }
        assert_eq!(counts.map(|(key, _)| target.get(key)), counts.map(|(_, count)| count.to_string()));
    }
}

#[test]
fn moved_state_larger_than_an_entry_arrives_in_parts_and_leaves_no_temporary_rows() {
    for kind in KINDS {
        let (mut source, mut target) = Range::pair(kind);
        for key in ["x", "y"] {
            source.submit(key, Command::new("pad 3000000"));
        }
        source.release("m");
        assert_eq!((source.deliver(&mut target), target.get("x")), (None, "WrongRange".into()));
        source.settle(source.deliver(&mut target).unwrap());
        assert_eq!(["m", "x", "y", "z"].map(|key| target.get(key)), ["1"; 4]);
        for mut range in [source, target] {
            range.restart();
            assert!(range.point().tables.rows().is_empty());
        }
    }
}

#[test]
fn snapshot_is_deferred_until_resharding_ends() {
    let (mut source, mut target) = Range::pair(MachineKind::Store);
    source.0.replica.set_checkpoint_policy(crate::CheckpointPolicy { entries_max: 5, ..Default::default() });
    source.split(&mut target, "m");
    assert!(!source.0.replica.checkpoint_due());
    source.order(RangeOrder::Close { resharding: 1 });
    source.restart();
    assert!(source.0.replica.checkpoint_due());
    source.0.write_snapshot().unwrap();
    source.add("a");
    assert!(!source.0.replica.checkpoint_due());
}

#[test]
fn replay_can_restore_keys_that_were_in_transit_to_another_range() {
    for kind in KINDS {
        let (mut source, _) = Range::pair(kind);
        let whole = source.0.index();
        source.release("m");
        let start = &source.0.start;
        let state_at = |index| {
            let identity = ReplayIdentity {
                group: start.group.clone(),
                initial_plugin: start.initial_plugin,
                initial_settings: start.initial_settings.as_ref().clone(),
            };
            let disk = MemoryDisk { history: source.0.disk.history.clone(), ..MemoryDisk::default() };
            disk.plugins.add(start.plugin_digest, start.plugin.clone());
            let header = start.header(start.initial.clone());
            let mut replayer =
                Replayer::open(&identity, &header, None, ReplayPorts::in_memory(&disk)).unwrap();
            replayer.run_to(index).unwrap();
            replayer.readopt_outgoing_slice().unwrap();
            let (summary, mut state) = replayer.into_state().unwrap();
            assert!(summary.index == index && summary.range.unwrap().bounds.is_all());
            state.next_chunk().unwrap().unwrap()
        };
        assert_eq!(state_at(whole + 1), state_at(whole));
    }
}
