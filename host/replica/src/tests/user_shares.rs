//! Tests of each end user's share of the idempotency keys.

use super::{
    activation::assert_reproducible,
    harness::{Host, reply_text},
    on_disk::assert_summary_is_exact,
    users::{hosts, user},
};
use crate::{
    Command, EntryBody,
    ports::Outcome,
    tables::{RetentionAnswer, RetentionRefusal, Tables},
};
use quorate_types::{Level, MachineKind};

fn command_at(level: Level, subject: &str, key: u64, text: &'static str) -> Command {
    let mut command =
        Command::keyed(text, format!("{key:03}").parse().unwrap()).with_caller(Some(user(subject)));
    command.enforce_user_share(level);
    assert_eq!(command.level(), level);
    command
}

/// Returns a user's command, as a finalized cluster logs it.
pub(super) fn user_command(subject: &str, key: u64, text: &'static str) -> Command {
    command_at(Level::RELEASE_0_5, subject, key, text)
}

pub(super) fn is_share_full(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Retention(RetentionAnswer::Refused(RetentionRefusal::UserShareFull { .. })))
}

/// Sends the same 100 commands of a user in one entry, and returns how many get a reply.
fn flood(host: &mut Host, level: Level, time_ms: u64, subject: &str) -> usize {
    let body = EntryBody::commands(time_ms, (0..100).map(|key| command_at(level, subject, key, "reply 80")));
    assert_eq!(EntryBody::decode(&body.encode()).unwrap(), body);
    host.append(body).commands.iter().filter(|call| matches!(call.outcome, Outcome::Reply(_))).count()
}

#[test]
fn one_user_leaves_keys_and_bytes_for_the_others() {
    for limit in ["idempotency_keys_max", "idempotency_bytes_max"] {
        for mut host in hosts() {
            let first = host.apply_at(5, user_command("ada", 0, "reply 80"));
            let keys = &host.replica.applied().tables.keys;
            assert!(!keys.has_shares(), "a nearly empty budget needs no accounting");
            let unit = if limit == "idempotency_keys_max" { 1 } else { keys.bytes() };
            assert_eq!(host.set_limits(&[(limit, 64 * unit)]), None);
            assert_eq!(flood(&mut host, Level::RELEASE_0_5, 5, "ada"), 24, "{limit}");

            host.append(EntryBody::Checkpoint { time_ms: 5 });
            assert_reproducible(&mut host);
            let (tables, limits) = (&host.replica.applied().tables, host.replica.limits());
            assert_eq!(Tables::import(tables.export(true), 100, limits).unwrap().keys, tables.keys);
            assert!(is_share_full(&host.apply_at(5, user_command("ada", 24, "reply 80")).outcome));
            let repeat = host.apply_at(5, user_command("ada", 0, "reply 80"));
            assert_eq!((repeat.duplicate_of.is_some(), repeat.outcome), (true, first.outcome));
            assert_eq!(["bob", "cyd"].map(|name| flood(&mut host, Level::RELEASE_0_5, 6, name)), [14, 9]);

            // Only the keys of `ada` have expired.
            assert_eq!(flood(&mut host, Level::RELEASE_0_5, 300_006, "ada"), 14);
            host.apply_at(600_007, Command::new("add a 1"));
            let keys = &host.replica.applied().tables.keys;
            assert_eq!(*keys, keys.emptied());
            if host.replica.applied().tables.is_on_disk() {
                assert_summary_is_exact(&host);
            }
        }
    }
}

#[test]
fn shares_move_to_disk() {
    let mut host = Host::with_limits(MachineKind::Store, &[("idempotency_keys_max", 64)]);
    flood(&mut host, Level::RELEASE_0_5, 5, "ada");
    assert_eq!(host.set_limits(&[("idempotency_bytes_max", 1 << 30)]), None);
    assert_summary_is_exact(&host);
    assert_eq!(flood(&mut host, Level::RELEASE_0_5, 5, "ada"), 24);
}

#[test]
fn commands_before_finalization_have_no_shares() {
    for mut host in hosts() {
        assert_eq!(host.set_limits(&[("idempotency_keys_max", 64)]), None);
        assert_eq!(flood(&mut host, Level::RELEASE_0_4, 5, "ada"), 64);
        assert!(!host.replica.applied().tables.keys.has_shares());
        assert_eq!(flood(&mut host, Level::RELEASE_0_5, 5, "ada"), 64, "all are repeats");
        assert_eq!(flood(&mut host, Level::RELEASE_0_5, 300_006, "ada"), 24);
    }
}

#[test]
fn outcome_that_could_fill_the_budget_is_undone() {
    for mut host in hosts() {
        assert_eq!(host.set_limits(&[("idempotency_bytes_max", 8)]), None);
        let refusal = RetentionRefusal::UserOutcomeTooLarge { bytes: 3, bytes_max: 2 };
        assert_eq!(host.apply_at(5, user_command("ada", 0, "add a 100")).outcome, refusal.into());
        assert_eq!(reply_text(&host.apply_at(5, user_command("bob", 0, "add a 10"))), "10");
        assert_reproducible(&mut host);
    }
}
