//! Tests of idempotency keys.

use super::{
    activation::assert_reproducible,
    harness::{Host, KINDS, reply_text, trap_kind},
};
use crate::{
    Command, EntryBody, KeyedCommand,
    ports::Outcome,
    tables::{RetentionAnswer, RetentionRefusal},
};
use quorate_types::MachineKind;

fn keyed(key: &str, command: &'static str) -> Command {
    Command::keyed(command, key.parse().unwrap())
}

#[test]
fn retry_returns_the_first_outcome_of_any_kind() {
    for kind in KINDS {
        let mut host = Host::new(kind);
        let commands = [keyed("1", "add a 1"), keyed("2", "reject"), keyed("3", "trap")];
        let first = host.append(EntryBody::commands(5, commands.clone()));
        host.restart();
        let retried = host.append(EntryBody::commands(6, commands)).commands;
        assert!(
            retried.iter().all(|call| call.duplicate_of.map(|position| position.index) == Some(first.index))
        );
        assert_eq!(reply_text(&retried[0]), "1");
        assert_eq!(retried[1].outcome, first.commands[1].outcome);
        assert_eq!(trap_kind(&retried[2]), trap_kind(&first.commands[2]));
        assert_eq!(host.apply_at(7, keyed("1", "add a 2")).outcome, RetentionRefusal::KeyReused.into());
        // The trap rebuilds a memory machine, which must skip the repeated and the refused command.
        assert_eq!(reply_text(&host.apply(&["trap", "add a 0"])[1]), "1");
        assert_reproducible(&mut host);
    }
}

#[test]
fn a_full_table_refuses_new_keys_until_old_ones_expire() {
    for limit in ["idempotency_keys_max", "idempotency_bytes_max"] {
        let mut host =
            Host::with_limits(MachineKind::Store, &[(limit, 1), ("idempotency_retention_ms", 2_000)]);
        host.apply_at(100, keyed("1", "add a 1"));
        host.set_limits(&[("idempotency_retention_ms", 1_000)]);
        let refused = host.apply_at(2_100, keyed("2", "add a 1")).outcome;
        assert!(matches!(
            refused,
            Outcome::Retention(RetentionAnswer::Refused(RetentionRefusal::KeysFull { .. }))
        ));
        assert_eq!(reply_text(&host.apply_at(2_100, keyed("1", "add a 1"))), "1");
        assert_eq!(reply_text(&host.apply_at(2_101, keyed("2", "add a 1"))), "2");
        assert_eq!(reply_text(&host.apply_at(3_102, keyed("2", "add a 5"))), "7");
        assert_eq!(host.replica.applied().tables.keys.count(), 1);
        assert_reproducible(&mut host);
    }
}

#[test]
fn idempotency_keys_are_scoped_to_the_routing_key() {
    let mut host = Host::new(MachineKind::Store);
    for (routing_key, key, sum) in [("", "ab", "1"), ("a", "b", "2"), ("a", "ab", "3"), ("a", "b", "2")] {
        let command = KeyedCommand {
            bytes: "add a 1".into(),
            key: key.parse().unwrap(),
            routing: crate::Routing::Key(quorate_types::Route::to(routing_key)),
            caller: None,
            has_user_share: false,
        };
        assert_eq!(reply_text(&host.apply_at(5, Command::ApplyKeyed(Box::new(command)))), sum);
    }
}
