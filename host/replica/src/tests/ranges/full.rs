//! Tests that neither a slice which moves nor an upgrade gives a full memory machine more room, or less.

use super::*;
use crate::{Activation, Order};

const PADDING_BYTES: u64 = 600_000;

impl Range {
    fn mark_full(&mut self, bytes: u64) {
        let order = Order::Full { bytes, covers_messages: true };
        self.0.append(EntryBody::Order { time_ms: NOW_MS, order }).unwrap();
    }

    fn checkpoint(&mut self) {
        self.0.append(EntryBody::Checkpoint { time_ms: NOW_MS }).unwrap();
    }

    /// Sets the size of each key's state, and returns whether the range accepted all of that.
    fn pad(&mut self, keys: &[&str], bytes: u64) -> bool {
        keys.iter().all(|key| self.submit(key, Command::new(format!("pad {bytes}"))).parse::<u64>().is_ok())
    }

    /// Returns the growth since the range outgrew its reserve, or `None` if it has not.
    fn measured_growth(&self) -> Option<i64> {
        Some(self.point().full?.outgrown?.growth_bytes)
    }
}

#[test]
fn moved_slice_changes_the_size_that_a_checkpoint_may_have() {
    let (mut source, mut target) = Range::pair(MachineKind::Memory);
    assert!(source.pad(&["m", "z"], PADDING_BYTES));
    source.mark_full(2 * PADDING_BYTES);
    target.mark_full(0);
    source.split(&mut target, "m");
    assert!(source.pad(&["a", "b"], PADDING_BYTES));
    source.checkpoint();
    target.checkpoint();
    assert!(!source.pad(&["c"], 1_000), "the source has refilled the space of the slice");
    assert!(target.pad(&["n"], 1_000), "the target has only the slice");
}

#[test]
fn outgrown_ranges_keep_their_growth_when_a_slice_moves() {
    let (mut source, mut target) = Range::pair(MachineKind::Memory);
    source.split(&mut target, "m");
    for (range, keys) in [(&mut source, ["a", "g"]), (&mut target, ["m", "z"])] {
        range.mark_full(0);
        assert!(range.pad(&keys, PADDING_BYTES));
        range.checkpoint();
        assert!(range.pad(&keys[..1], PADDING_BYTES + 10));
    }
    source.split(&mut target, "g");
    for (range, key) in [(&mut source, "a"), (&mut target, "m")] {
        assert!(!range.pad(&[key], PADDING_BYTES + 1_000) && range.pad(&[key], PADDING_BYTES + 20));
        assert_eq!(range.measured_growth(), Some(20));
        range.restart();
    }
}

#[test]
fn timers_of_an_exhausted_range_wait_after_a_split_or_an_upgrade_until_space_is_freed() {
    let fire = |range: &mut Range, seconds: u64| {
        range.0.append(EntryBody::Timers { time_ms: NOW_MS + seconds * 1_000 }).unwrap().commands.len()
    };
    let (mut source, mut target) = Range::pair(MachineKind::Memory);
    source.submit("blob", Command::new(format!("grow {PADDING_BYTES}")));
    source.mark_full(0);
    assert!(source.pad(&["a", "b"], PADDING_BYTES));
    source.checkpoint();
    assert_eq!([1, 2, 3].map(|seconds| fire(&mut source, seconds)), [1, 1, 0]);

    source.split(&mut target, "m");
    assert_eq!(fire(&mut source, 4), 0);
    let plugin = PluginDigest::of(b"the next version");
    source.0.disk.plugins.add(plugin, Arc::new(CounterPlugin::new(MachineKind::Memory)));
    source.0.disk.plugins.add(source.0.start.plugin_digest, source.0.start.plugin.clone());
    let order = Order::Activate(Activation { number: 1, plugin });
    source.0.append(EntryBody::Order { time_ms: NOW_MS, order }).unwrap();
    assert_eq!((source.0.replica.plugin_digest(), fire(&mut source, 5)), (plugin, 0));
    source.restart();
    assert!(source.pad(&["a"], 0));
    assert_eq!(fire(&mut source, 6), 1);
}
