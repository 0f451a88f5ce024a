//! Builds the logs of the determinism check, which batch the same commands into entries in different ways.

use crate::{
    Activation, EntryBody, Order,
    interception::{Interceptor, Request},
    ports::{HostFault, Instance},
};
use bytes::Bytes;
use quorate_types::{PluginDigest, Position};
use std::{collections::BTreeMap, sync::Arc};

/// The number of commands per chunk. Each chunk ends with a timer entry and a checkpoint, and no entry spans
/// two chunks.
pub(super) const CHUNK_COMMANDS: usize = 16;
/// The entry sizes of `Packing::Mixed`, in commands. They repeat cyclically.
const SIZES: [usize; 6] = [1, 3, 2, 1, 5, 4];
/// The log time of the first chunk. It is a realistic date, because a plugin may not expect zero.
const BEGIN_MS: u64 = 1_700_000_000_000;
/// The log time between two chunks.
const CHUNK_MS: u64 = 60_000;
const FIRST_INDEX: u64 = 2;

/// An entry of a generated log.
pub(super) struct Entry {
    pub(super) index: u64,
    pub(super) body: EntryBody,
    /// The offset of the entry's first command among all commands. For an entry without commands, that of the
    /// last command before it.
    pub(super) command: usize,
}

/// How commands are batched into entries.
#[derive(Clone, Copy)]
pub(super) enum Packing {
    /// Entries of varying sizes.
    Mixed,
    /// Entries of this many commands each.
    Equal(usize),
}

/// Builds a log of the commands. `next` is a plugin to activate after the entry that reaches the middle
/// command.
pub(super) fn log(commands: &[Bytes], packing: Packing, mut next: Option<PluginDigest>) -> Vec<Entry> {
    let middle = commands.len() / 2;
    let mut entries = Vec::new();
    let mut index = FIRST_INDEX;
    let mut sizes = SIZES.into_iter().cycle();
    let mut done = 0;
    for (chunk, commands) in (0_u64..).zip(commands.chunks(CHUNK_COMMANDS)) {
        let time_ms = BEGIN_MS + chunk * CHUNK_MS;
        let mut push = |body, command| {
            entries.push(Entry { index, body, command });
            index += 1;
        };
        let mut rest = commands;
        while !rest.is_empty() {
            let size = match packing {
                Packing::Mixed => sizes.next().unwrap_or(1),
                Packing::Equal(size) => size,
            };
            let (packed, behind) = rest.split_at(size.clamp(1, rest.len()));
            push(EntryBody::commands(time_ms, packed.to_vec()), done);
            done += packed.len();
            rest = behind;
            if done >= middle
                && let Some(plugin) = next.take()
            {
                let order = Order::Activate(Activation { number: 1, plugin });
                push(EntryBody::Order { time_ms, order }, done.saturating_sub(1));
            }
        }
        let last = done.saturating_sub(1);
        push(EntryBody::Timers { time_ms: time_ms + CHUNK_MS / 2 }, last);
        push(EntryBody::Checkpoint { time_ms: time_ms + CHUNK_MS / 2 }, last);
    }
    entries
}

/// Maps each call's position in one log to its position in another log of the same commands.
///
/// Batching the same commands differently changes their positions, and a plugin may legitimately use its
/// position or values derived from it. Given the positions of the first log, it must behave as it did there.
#[derive(Clone, Debug, Default)]
pub(super) struct OtherPositions(Arc<Positions>);

#[derive(Debug, Default)]
struct Positions {
    commands: BTreeMap<(u64, u32), Position>,
    others: BTreeMap<u64, u64>,
}

impl OtherPositions {
    /// Maps the positions of `log` to those of `first`.
    pub(super) fn new(log: &[Entry], first: &[Entry]) -> Self {
        let others = |log: &[Entry]| -> Vec<u64> {
            log.iter().filter(|entry| count(entry) == 0).map(|entry| entry.index).collect()
        };
        Self(Arc::new(Positions {
            commands: positions(log)
                .zip(positions(first))
                .map(|(here, there)| ((here.index, here.ordinal), there))
                .collect(),
            others: others(log).into_iter().zip(others(first)).collect(),
        }))
    }

    fn of(&self, position: Position) -> Position {
        if let Some(other) = self.0.commands.get(&(position.index, position.ordinal)) {
            return *other;
        }
        Position { index: self.0.others.get(&position.index).copied().unwrap_or(position.index), ..position }
    }
}

impl Interceptor for OtherPositions {
    fn before(
        &self,
        _request: Request,
        at: Position,
        _instance: &mut dyn Instance,
    ) -> Result<Position, HostFault> {
        Ok(self.of(at))
    }
}

/// Returns the number of commands in an entry.
pub(super) fn count(entry: &Entry) -> usize {
    match &entry.body {
        EntryBody::Commands { commands, .. } => commands.len(),
        _ => 0,
    }
}

fn positions(log: &[Entry]) -> impl Iterator<Item = Position> + '_ {
    log.iter().flat_map(|entry| {
        let time_ms = entry.body.time_ms().unwrap_or_default();
        (0..).take(count(entry)).map(move |ordinal| Position { index: entry.index, ordinal, time_ms })
    })
}
