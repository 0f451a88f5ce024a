//! Builds the logs for the golden tests: a fixed log that covers every case for commands and timers, and
//! seeded random logs.

use super::super::harness::configuration;
use crate::{Activation, Command, EntryBody, Order, Ticket, testing::Random};
use bytes::Bytes;
use quorate_types::{PluginDigest, SessionId};

pub(super) const TIMEOUT_MS: u64 = 10_000;
/// A command that is longer than the group allows.
const OVERSIZED_COMMAND: &str =
    "add a 1 0123456789012345678901234567890123456789012345678901234567890123456789";
const FIRST_SESSION: SessionId = SessionId { term: 1, number: 1 };
const SECOND_SESSION: SessionId = SessionId { term: 1, number: 2 };
const UNKNOWN_SESSION: SessionId = SessionId { term: 9, number: 9 };

/// Returns the digests of three plugins: the initial one, one with the same state version, and one that
/// migrates to the next state version.
pub(super) fn plugins() -> [PluginDigest; 3] {
    ["native", "same", "next"].map(|name| PluginDigest::of(name.as_bytes()))
}

fn plain(command: &str) -> Command {
    Command::new(Bytes::copy_from_slice(command.as_bytes()))
}

fn ticketed(session: SessionId, sequence: u64, command: &str) -> Command {
    let ticket = Some(Ticket { session, sequence, answered_below: 0 });
    Command::ticketed(Bytes::copy_from_slice(command.as_bytes()), ticket)
}

fn commands(time_ms: u64, commands: &[&str]) -> EntryBody {
    EntryBody::commands(time_ms, commands.iter().map(|command| plain(command)))
}

fn sessions<const N: usize>(time_ms: u64, commands: [Command; N]) -> EntryBody {
    EntryBody::commands(time_ms, commands)
}

fn activate(time_ms: u64, number: u64, plugin: usize) -> EntryBody {
    let plugin = plugins()[plugin];
    EntryBody::Order { time_ms, order: Order::Activate(Activation { number, plugin }) }
}

/// Returns the fixed log. Its first entry has index 2.
pub(super) fn fixed() -> Vec<EntryBody> {
    let open = || Command::OpenSession { timeout_ms: TIMEOUT_MS, scope: 0 };
    let keep_alive = |session, answered_below| Command::KeepSession { session, answered_below };
    vec![
        commands(10, &["add a 1", "reject", "trap", "add a 2", "time", "emit t 5"]),
        // These commands' results depend on the earlier calls on the same instance.
        commands(20, &["take 600", "take 600", "add b 1", "burn 890"]),
        commands(20, &["burn 5000", "add b 1", "burn 890"]),
        commands(30, &["add a 4", OVERSIZED_COMMAND, "add a 8", "reply 101"]),
        sessions(
            40,
            [
                open(),
                plain("add a 16"),
                open(),
                open(),
                ticketed(FIRST_SESSION, 1, "add a 32"),
                ticketed(FIRST_SESSION, 1, "add a 32"),
                ticketed(FIRST_SESSION, 2, "trap"),
                ticketed(FIRST_SESSION, 3, OVERSIZED_COMMAND),
                ticketed(UNKNOWN_SESSION, 1, "add a 1"),
                ticketed(FIRST_SESSION, 2, "trap"),
                plain("add a 64"),
            ],
        ),
        sessions(
            50,
            [
                ticketed(FIRST_SESSION, 1, "add a 32"),
                ticketed(FIRST_SESSION, 1, "add a 33"),
                ticketed(FIRST_SESSION, 99, "add a 1"),
                keep_alive(FIRST_SESSION, 2),
                ticketed(FIRST_SESSION, 1, "add a 32"),
                ticketed(SECOND_SESSION, 1, "reject"),
                plain("trap"),
                ticketed(SECOND_SESSION, 1, "reject"),
                plain("add a 1"),
                ticketed(FIRST_SESSION, 3, OVERSIZED_COMMAND),
            ],
        ),
        // The first command reaches the entry's output limit.
        sessions(
            60,
            [
                plain("reply 40"),
                ticketed(SECOND_SESSION, 2, "add a 1"),
                ticketed(SECOND_SESSION, 1, "reject"),
                keep_alive(SECOND_SESSION, 0),
                plain("add a 1"),
                ticketed(SECOND_SESSION, 1, "reject"),
            ],
        ),
        commands(70, &["trap", "add a 1"]),
        commands(
            80,
            &[
                "timer 10 20",
                "timer 1 20",
                "timer 2 25",
                "timer 3 30",
                "timer 24 30",
                "timer 25 40",
                "timer 16 40",
                "timer 17 45",
            ],
        ),
        commands(90, &["timer 18 10", "cancel 17", "timer 17 60", "timer-and-reject 10"]),
        // The output limit is reached before the last timer, and an earlier timer cancels another.
        EntryBody::Timers { time_ms: 200 },
        EntryBody::Timers { time_ms: 210 },
        commands(310, &["trap", "add a 1"]),
        EntryBody::ComputeDigest { time_ms: 311 },
        EntryBody::Checkpoint { time_ms: 320 },
        EntryBody::Timers { time_ms: 400 },
        commands(401, &["add c 1", "trap", "add c 2"]),
        EntryBody::Empty,
        EntryBody::Configuration(configuration(2)),
        EntryBody::BackgroundCheckpoint { time_ms: 410 },
        sessions(
            411,
            [
                plain("trap"),
                ticketed(SECOND_SESSION, 2, "add d 1"),
                plain("reply 40"),
                plain("add d 1"),
                ticketed(SECOND_SESSION, 2, "add d 1"),
            ],
        ),
        EntryBody::BackgroundCheckpoint { time_ms: 412 },
        EntryBody::TakeOver { time_ms: 413, checkpoint: 21 },
        commands(414, &["trap", "add d 1"]),
        EntryBody::Order { time_ms: 415, order: Order::FreezeAfter { traps: 2 } },
        // The group freezes at the fourth command.
        sessions(
            416,
            [
                ticketed(SECOND_SESSION, 3, "trap"),
                plain("add e 1"),
                ticketed(SECOND_SESSION, 4, "trap"),
                plain("trap"),
                plain("add e 1"),
                ticketed(SECOND_SESSION, 3, "trap"),
                keep_alive(SECOND_SESSION, 3),
                ticketed(SECOND_SESSION, 5, "add e 1"),
                ticketed(SECOND_SESSION, 4, "trap"),
            ],
        ),
        EntryBody::Timers { time_ms: 600 },
        commands(601, &["add e 1"]),
        EntryBody::Order { time_ms: 602, order: Order::Unfreeze },
        EntryBody::Timers { time_ms: 700 },
        commands(701, &["trap", "add e 2"]),
        activate(702, 1, 1),
        commands(703, &["trap", "add e 4"]),
        activate(704, 1, 2),
        activate(705, 2, 2),
        sessions(
            706,
            [ticketed(SECOND_SESSION, 4, "trap"), plain("add a 1"), plain("trap"), plain("add a 1")],
        ),
        commands(707, &["break-save"]),
        EntryBody::Checkpoint { time_ms: 708 },
        commands(709, &["mend", "break-load"]),
        EntryBody::Checkpoint { time_ms: 710 },
        commands(711, &["trap", "mend"]),
        // A downgrade to an earlier state version.
        activate(712, 3, 0),
        commands(713 + TIMEOUT_MS, &["add a 1"]),
        sessions(713 + TIMEOUT_MS, [ticketed(SECOND_SESSION, 5, "add a 1"), open()]),
    ]
}

/// Generates a random log with `entries` entries from `seed`.
pub(super) fn generate(seed: u64, entries: u64) -> Vec<EntryBody> {
    let random = &mut Random::new(seed);
    let (mut time_ms, mut checkpoint_index, mut upgrades) = (0, 0, 0);
    let body = |position| {
        time_ms += random.below(60);
        match random.below(24) {
            0 => EntryBody::Checkpoint { time_ms },
            1 => {
                checkpoint_index = position + 2;
                EntryBody::BackgroundCheckpoint { time_ms }
            }
            2 | 3 => EntryBody::TakeOver { time_ms, checkpoint: checkpoint_index },
            4 => EntryBody::ComputeDigest { time_ms },
            5 => EntryBody::Order { time_ms, order: Order::FreezeAfter { traps: random_below(random, 5) } },
            6 | 7 => EntryBody::Order { time_ms, order: Order::Unfreeze },
            8 => {
                upgrades += random.below(2);
                activate(time_ms, upgrades, random_below(random, 3))
            }
            9..=12 => EntryBody::Timers { time_ms },
            13..=16 => {
                let commands = (0..=random.below(7)).map(|_| plain(&command(random))).collect();
                EntryBody::Commands { time_ms, commands }
            }
            _ => {
                let commands = (0..=random.below(9)).map(|_| session_command(random)).collect();
                EntryBody::Commands { time_ms, commands }
            }
        }
    };
    (0..entries).map(body).collect()
}

fn random_below<T: TryFrom<u64>>(random: &mut Random, bound: u64) -> T
where
    T::Error: std::fmt::Debug,
{
    random.below(bound).try_into().expect("small")
}

fn session_command(random: &mut Random) -> Command {
    let session = SessionId { term: 1, number: 1 + random.below(4) };
    match random.below(12) {
        0 | 1 => Command::OpenSession { timeout_ms: 1_000 + random.below(2_000), scope: 0 },
        2 => Command::KeepSession { session, answered_below: random.below(6) },
        3 if random.below(4) == 0 => Command::CloseSession { session },
        3..=5 => plain(&command(random)),
        _ => {
            let sequence = 1 + random.below(8);
            let answered_below = sequence.saturating_sub(random.below(10));
            // A sequence number usually maps to the same command, so that most repeats are valid retries.
            let other = random.below(8) / 7;
            let command = command(&mut Random::new(100 * session.number + sequence + other));
            Command::Apply {
                bytes: command.into(),
                ticket: Some(Ticket { session, sequence, answered_below }),
                caller: None,
                routing: crate::Routing::Unrouted,
            }
        }
    }
}

fn command(random: &mut Random) -> String {
    let (name, id) = (["a", "b", "c"][random_below::<usize>(random, 3)], random.below(12));
    match random.below(24) {
        0 | 1 => "trap".into(),
        2 => "reject".into(),
        3 => format!("burn {}", random.below(1_200)),
        4 => format!("take {}", random.below(700)),
        5 => format!("reply {}", random.below(110)),
        6 => format!("emit topic {}", random.below(30)),
        7 => OVERSIZED_COMMAND.into(),
        8..=12 => format!("timer {id} {}", random.below(200)),
        13 => format!("cancel {id}"),
        14 => "time".into(),
        15 => ["break-save", "break-load", "mend", "mend", "mend"][random_below::<usize>(random, 5)].into(),
        16 => format!("remove {name}"),
        17 => "clear".into(),
        _ => format!("add {name} {}", random.below(100)),
    }
}
