//! Tests of what restores and upgrade verification need to know about messages.

use super::{Group, KINDS, SendingPlugin, delivery};
use crate::{
    Cause, Command, MessageAction,
    ports::{GroupLimits, Plugin},
    shadow::{ShadowLimits, ShadowRun},
    tables::{Messages, TableRows, Tables},
    testing::NativePlugin,
};
use quorate_types::{Bounds, MachineKind, Partitioning, PluginDigest};
use std::sync::Arc;

fn causes(messages: &Messages) -> Vec<(u64, u64)> {
    messages.causes().map(|cause| (cause.group, cause.index)).collect()
}

fn delivery_caused_by(group: u64, index: u64) -> Command {
    Command::message(MessageAction::Deliver(delivery(1, 0, "hello")), Some(Cause { group, index }))
}

#[test]
fn latest_causes_are_in_snapshots_and_slices_but_not_in_imports() {
    for kind in KINDS {
        let mut group = Group::new(kind);
        assert!(!group.messages().for_fork().is_used());
        for (range, index) in [(7, 20), (8, 5), (7, 30), (7, 25)] {
            group.apply(delivery_caused_by(range, index));
        }
        group.restart();
        let mut tables = group.host.replica.applied().tables.clone();
        let slice =
            tables.messages.split_off(Partitioning::default(), &Bounds::all(), &mut TableRows::default());
        assert_eq!([causes(&tables.messages), causes(&slice)], [[(7, 30), (8, 5)]; 2]);

        let import = |bytes| Tables::import(bytes, 1_000, &GroupLimits::default());
        assert_eq!(causes(&import(tables.export(true)).unwrap().messages), []);
        assert!(import(tables.encode()).is_err());

        group.time_ms += 31 * 24 * 3_600_000;
        group.apply(delivery_caused_by(9, 1));
        assert_eq!(causes(group.messages()), [(9, 1)]);
    }
}

#[test]
fn upgrade_verification_compares_sent_messages() {
    let kind = MachineKind::Store;
    let mut group = Group::new(kind);
    group.submit("send a west 1 1");
    let differences = |candidate: Arc<dyn Plugin>| {
        let run = ShadowRun {
            start: group.host.start.clone(),
            base: None,
            candidate,
            candidate_digest: PluginDigest::of(b"next"),
            last_index: group.host.index(),
            ineffective_from: None,
        };
        let limits =
            ShadowLimits { entries_max: 9, bytes_max: 1 << 20, fuel_max: u64::MAX, differences_max: 9 };
        run.run(limits, &mut || true).unwrap().differences
    };
    assert_eq!(differences(Arc::new(SendingPlugin { kind, has_answers: true })), []);
    assert!(differences(Arc::new(NativePlugin::new(kind)))[0].messages_differ);
}
