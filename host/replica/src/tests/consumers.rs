//! Tests of consumers, and of the backpressure that their unacknowledged events cause.

use super::{
    activation::assert_reproducible,
    events::{BYTES_MAX, host_with_retention, topics},
    harness::{Host, KINDS, reply_text},
};
use crate::{
    Command, ConsumerChange, ConsumerCommand, EntryBody,
    ports::Outcome,
    tables::{CONSUMERS_MAX, RetentionAnswer, RetentionRefusal},
};
use quorate_types::{Cursor, MachineKind};

const CREATE: ConsumerChange = ConsumerChange::Create { from_oldest: false };
const CHANGED: Outcome = Outcome::Retention(RetentionAnswer::Changed);
const UNCHANGED: Outcome = Outcome::Retention(RetentionAnswer::Unchanged);

fn command(name: &str, change: ConsumerChange) -> Command {
    Command::Consumer(ConsumerCommand { name: name.parse().unwrap(), change })
}

fn change(host: &mut Host, name: &str, change: ConsumerChange) -> Outcome {
    host.apply_at(5, command(name, change)).outcome
}

fn pending(host: &Host, name: &str) -> Vec<String> {
    topics(host, host.events().consumer(&name.parse().unwrap()).unwrap().cursor)
}

#[test]
fn consumer_never_moves_backward_and_keeps_unacknowledged_events_past_expiry() {
    for kind in KINDS {
        let mut host = host_with_retention(kind);
        let start = host.events().oldest();
        host.append(EntryBody::commands(
            5,
            [Command::new("emit a 1"), command("new", CREATE), Command::new("emit b 1")],
        ));
        assert_eq!(change(&mut host, "old", ConsumerChange::Create { from_oldest: true }), CHANGED);
        assert_eq!(change(&mut host, "old", CREATE), UNCHANGED);
        host.apply_at(1_000_000, Command::new("add a 1"));
        assert_eq!(pending(&host, "old"), ["a", "b"]);
        assert_eq!(pending(&host, "new"), ["b"]);

        let newest = host.events().newest();
        assert_eq!(change(&mut host, "old", ConsumerChange::Acknowledge(newest)), CHANGED);
        for earlier in [start, host.events().oldest()] {
            assert_eq!(change(&mut host, "old", ConsumerChange::Acknowledge(earlier)), UNCHANGED);
        }
        assert_eq!((pending(&host, "old").len(), host.events().count()), (0, 1));
        assert_eq!(change(&mut host, "new", ConsumerChange::Delete), CHANGED);
        assert_eq!(host.events().count(), 0);
        assert_reproducible(&mut host);
    }
}

#[test]
fn full_event_stream_refuses_emitting_commands_and_defers_timers() {
    for kind in KINDS {
        let mut host = host_with_retention(kind);
        change(&mut host, "slow", CREATE);
        host.apply(&["timer 10 50"]);
        let full = Outcome::from(RetentionRefusal::StreamFull { bytes_max: BYTES_MAX });
        let accepted = host.apply(&["emit a 90"; 30]).iter().filter(|call| call.outcome != full).count();
        assert!((10..20).contains(&accepted), "{accepted}");
        assert_eq!(pending(&host, "slow").len(), accepted);

        // The `emit` command sets the test plugin's counter `emitted` to 1.
        assert_eq!(reply_text(&host.apply_one("add emitted 4")), "5");
        let keyed = Command::keyed("emit b 1", "key".parse().unwrap());
        assert_eq!(host.apply_at(5, keyed.clone()).outcome, full);
        assert_eq!(
            (host.get("emitted"), reply_text(&host.apply_one("add emitted 0"))),
            ("5".into(), "5".into())
        );
        assert!(
            host.replica.applied().holds_timers(host.replica.limits()) && host.fire_timers(100).is_empty()
        );

        let acknowledge = command("slow", ConsumerChange::Acknowledge(host.events().newest()));
        host.append(EntryBody::commands(100, [acknowledge, keyed]));
        host.fire_timers(100);
        assert_eq!(pending(&host, "slow"), ["b", "fired"]);
        assert_eq!(host.get("fired-10"), "1");
        assert_reproducible(&mut host);
    }
}

#[test]
fn invalid_consumer_changes_are_refused() {
    assert_eq!(change(&mut Host::new(MachineKind::Store), "c", CREATE), RetentionRefusal::NotRetained.into());
    let mut host = host_with_retention(MachineKind::Store);
    let ahead = ConsumerChange::Acknowledge(Cursor { number: 1, ..host.events().newest() });
    assert_eq!(change(&mut host, "c0", ahead), RetentionRefusal::ConsumerNotFound.into());
    for number in 0..CONSUMERS_MAX {
        assert_eq!(change(&mut host, &format!("c{number}"), CREATE), CHANGED);
    }
    assert_eq!(change(&mut host, "c0", ahead), RetentionRefusal::CursorUnknown.into());
    assert_eq!(change(&mut host, "extra", CREATE), RetentionRefusal::ConsumersFull.into());
    assert!(host.set_limits(&[("event_retention_ms", 0)]).unwrap().contains("has consumers"));
    assert_eq!(host.events().consumers().count(), CONSUMERS_MAX);
}
