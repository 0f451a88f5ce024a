//! Tests of the lines that a plugin logs while its state is saved, loaded or migrated.

use super::harness::{Host, KINDS};
use crate::{
    Activation, EntryBody, Order,
    ports::{LogLine, LogSink},
    testing::NativePlugin,
};
use quorate_types::{MachineKind, PluginDigest};
use std::{
    mem,
    sync::{Arc, Mutex},
};

/// Collects log lines, each prefixed with the log index at which it was written.
#[derive(Default)]
struct Lines(Mutex<Vec<String>>);

impl Lines {
    fn take(&self) -> Vec<String> {
        mem::take(&mut *self.0.lock().expect("not poisoned"))
    }
}

impl LogSink for Lines {
    fn write(&self, index: u64, lines: &[LogLine]) {
        let lines = lines.iter().map(|line| format!("{index} {}", line.message));
        self.0.lock().expect("not poisoned").extend(lines);
    }
}

/// Creates a replica of a new group, and a sink that collects its plugin's log lines.
fn host(kind: MachineKind) -> (Host, Arc<Lines>) {
    let (mut host, lines) = (Host::new(kind), Arc::new(Lines::default()));
    host.start.log_sink = lines.clone();
    host.reopen().expect("the replica reopens");
    (host, lines)
}

#[test]
fn plugin_log_lines_from_each_save_and_load_are_recorded_once() {
    let (mut host, lines) = host(MachineKind::Memory);
    host.apply(&["add a 1"]);
    assert!(lines.take().is_empty());
    host.checkpoint();
    assert_eq!(lines.take(), ["3 saving", "3 loading"]);
    assert_eq!(host.get("a"), "1");
    assert!(
        lines.take().is_empty(),
        "an observer only repeats the apply instance's load, so it logs nothing"
    );
    host.apply(&["trap", "add a 1"]);
    assert_eq!(lines.take(), ["3 loading"], "the apply instance is rebuilt");
    host.reopen().expect("the replica reopens");
    assert_eq!(lines.take(), ["3 loading"]);
}

#[test]
fn plugin_log_lines_from_background_checkpoint_are_recorded() {
    let (mut host, lines) = host(MachineKind::Memory);
    host.apply(&["add a 1"]);
    let checkpoint = host.append(EntryBody::BackgroundCheckpoint { time_ms: 7 }).index;
    let work = host.replica.background_checkpoint().expect("a checkpoint is in progress");
    let prepared = work.run().expect("no fault");
    assert_eq!(lines.take(), ["3 saving", "3 loading"]);
    host.replica.checkpoint_prepared(prepared).expect("no fault");
    host.apply(&["add a 1"]);
    host.append(EntryBody::TakeOver { time_ms: 9, checkpoint });
    assert!(lines.take().is_empty(), "the takeover neither saves nor loads");
    host.restart();
    assert_eq!(lines.take(), ["3 loading"], "a snapshot with a tail is loaded once");
}

#[test]
fn plugin_log_lines_from_migration_are_recorded() {
    for kind in KINDS {
        let (mut host, lines) = host(kind);
        let plugin = PluginDigest::of(b"next");
        host.disk.plugins.add(plugin, Arc::new(NativePlugin::with_state_version(kind, 2)));
        host.apply(&["add a 1"]);
        let order = Order::Activate(Activation { number: 1, plugin });
        host.append(EntryBody::Order { time_ms: 7, order });
        let expected = match kind {
            MachineKind::Memory => vec!["3 saving", "3 migrating", "3 saving", "3 loading"],
            MachineKind::Store => vec!["3 migrating"],
        };
        assert_eq!(lines.take(), expected, "{kind}");
    }
}
