//! Tests that the caller's identity reaches the plugin on every path that runs a command, and that cached
//! outcomes are private to their caller.

use super::{
    activation::assert_reproducible,
    harness::{Host, KINDS, reply_text},
};
use crate::{
    Command, EntryBody, Ticket,
    ports::Outcome,
    tables::{RetentionRefusal, SessionAnswer, SessionRefusal},
};
use quorate_types::{Caller, MachineKind};

const COUNT: &str = "add $caller 1";

fn writer(name: &str) -> Option<Caller> {
    Some(Caller::new(Some("shop"), name, "write"))
}

fn entry(commands: &[(&str, &'static str)]) -> EntryBody {
    EntryBody::commands(5, commands.iter().map(|(name, text)| Command::new(*text).with_caller(writer(name))))
}

fn counts(host: &mut Host) -> [String; 3] {
    [writer("ada"), writer("bob"), None]
        .map(|caller| reply_text(&host.query_as(&"get $caller".into(), caller.as_ref()).expect("no fault")))
}

#[test]
fn original_callers_are_seen_when_commands_replay_for_rebuilds_queries_and_restarts() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        host.append(entry(&[("ada", COUNT), ("bob", COUNT), ("bob", "trap"), ("ada", COUNT)]));
        host.append(entry(&[("bob", "trap"), ("ada", COUNT)]));
        host.apply(&["add $caller 7"]);
        assert_eq!(counts(&mut host), ["3", "1", "7"]);
        host.restart();
        assert_eq!(counts(&mut host), ["3", "1", "7"]);
        assert_reproducible(&mut host);
    }
}

#[test]
fn a_rerun_on_a_fresh_instance_has_the_same_caller() {
    // Each caller's name is the number of bytes that its command allocates, and one instance cannot hold both
    // allocations.
    let commands = entry(&[("600", "take $caller"), ("700", "take $caller")]);
    assert_eq!(Host::new(MachineKind::Store).append(commands).commands[1].outcome, Outcome::Reply("".into()));
}

#[test]
fn a_cached_outcome_is_returned_only_to_its_caller() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let opened = host.apply_at(5, Command::OpenSession { timeout_ms: 60_000, scope: 0 }).outcome;
        let Outcome::Session(SessionAnswer::Opened(opened)) = opened else { panic!("{opened:?}") };
        let ticket = Some(Ticket { session: opened.session, sequence: 1, answered_below: 1 });
        let sequence_reused = Outcome::Session(SessionAnswer::Refused(SessionRefusal::OtherCommand));
        for (command, refusal) in [
            (Command::ticketed(COUNT, ticket), sequence_reused),
            (Command::keyed(COUNT, "key".parse().unwrap()), RetentionRefusal::KeyReused.into()),
        ] {
            let first = host.apply_at(5, command.clone().with_caller(writer("ada")));
            host.append(EntryBody::Checkpoint { time_ms: 5 });
            host.restart();
            for other in [writer("bob"), Some(Caller::new(None, "ada", "admin")), None] {
                assert_eq!(host.apply_at(5, command.clone().with_caller(other)).outcome, refusal);
            }
            let promoted = Some(Caller::new(Some("shop"), "ada", "admin"));
            assert_eq!(host.apply_at(5, command.with_caller(promoted)).outcome, first.outcome);
        }
        assert_eq!(counts(&mut host), ["2", "0", "0"]);
        assert_reproducible(&mut host);
    }
}

#[test]
fn a_command_without_a_caller_can_be_retried_with_one() {
    let (mut host, command) = (Host::new(MachineKind::Store), Command::keyed(COUNT, "key".parse().unwrap()));
    host.apply_at(5, command.clone());
    assert!(host.apply_at(5, command.with_caller(writer("ada"))).duplicate_of.is_some());
}
