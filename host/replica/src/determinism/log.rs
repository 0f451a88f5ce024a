//! Builds the logs of the determinism check, which batch the same commands into entries in different ways.

use crate::{
    Activation, EntryBody, Order,
    interception::{CallKind, Interceptor},
    ports::{HostFault, Instance},
};
use bytes::Bytes;
use quorate_types::{PluginDigest, Position};
use std::{collections::BTreeMap, sync::Arc};

/// The number of commands per chunk. Each chunk ends with a timer entry and a checkpoint, and no entry spans
/// two chunks.
pub(super) const CHUNK_COMMANDS: usize = 16;
/// The entry sizes of `Packing::Mixed`, in commands. They repeat cyclically.
const MIXED_ENTRY_SIZES: [usize; 6] = [1, 3, 2, 1, 5, 4];
/// The log time of the first chunk. It is a realistic date, because a plugin may not expect zero.
const START_TIME_MS: u64 = 1_700_000_000_000;
/// The log time between two chunks.
const CHUNK_INTERVAL_MS: u64 = 60_000;
const FIRST_INDEX: u64 = 2;

/// An entry of a generated log.
pub(super) struct Entry {
    pub(super) index: u64,
    pub(super) body: EntryBody,
    /// The offset of the entry's first command in the list of all commands. For an entry without commands,
    /// the offset of the last command before it.
    pub(super) command_offset: usize,
}

/// How commands are batched into entries.
#[derive(Clone, Copy)]
pub(super) enum Packing {
    /// Entries of varying sizes.
    Mixed,
    /// Entries of this many commands each.
    Equal(usize),
}

/// Builds a log of the commands. If `next` is given, an upgrade to that plugin follows the entry that reaches
/// the midpoint of the commands.
pub(super) fn log(commands: &[Bytes], packing: Packing, mut next: Option<PluginDigest>) -> Vec<Entry> {
    let middle = commands.len() / 2;
    let mut entries = Vec::new();
    let mut index = FIRST_INDEX;
    let mut sizes = MIXED_ENTRY_SIZES.into_iter().cycle();
    let mut packed_count = 0;
    for (chunk, commands) in (0_u64..).zip(commands.chunks(CHUNK_COMMANDS)) {
        let time_ms = START_TIME_MS + chunk * CHUNK_INTERVAL_MS;
        let mut push = |body, command_offset| {
            entries.push(Entry { index, body, command_offset });
            index += 1;
        };
        let mut rest = commands;
        while !rest.is_empty() {
            let size = match packing {
                Packing::Mixed => sizes.next().unwrap_or(1),
                Packing::Equal(size) => size,
            };
            let (packed, remainder) = rest.split_at(size.clamp(1, rest.len()));
            push(EntryBody::commands(time_ms, packed.to_vec()), packed_count);
            packed_count += packed.len();
            rest = remainder;
            if packed_count >= middle
                && let Some(plugin) = next.take()
            {
                let order = Order::Activate(Activation { number: 1, plugin });
                push(EntryBody::Order { time_ms, order }, packed_count.saturating_sub(1));
            }
        }
        let last = packed_count.saturating_sub(1);
        push(EntryBody::Timers { time_ms: time_ms + CHUNK_INTERVAL_MS / 2 }, last);
        push(EntryBody::Checkpoint { time_ms: time_ms + CHUNK_INTERVAL_MS / 2 }, last);
    }
    entries
}

/// Maps each call's position in one log to its position in another log of the same commands.
///
/// Batching the same commands differently changes their positions, and a plugin may legitimately use its
/// position or values derived from it. Given the positions of the first log, it must behave as it did there.
#[derive(Clone, Debug, Default)]
pub(super) struct PositionMapper(Arc<Positions>);

#[derive(Debug, Default)]
struct Positions {
    commands: BTreeMap<(u64, u32), Position>,
    other_indexes: BTreeMap<u64, u64>,
}

impl PositionMapper {
    /// Maps the positions of `log` to those of `first`.
    pub(super) fn new(log: &[Entry], first: &[Entry]) -> Self {
        let non_command_indexes = |log: &[Entry]| -> Vec<u64> {
            log.iter().filter(|entry| command_count(entry) == 0).map(|entry| entry.index).collect()
        };
        Self(Arc::new(Positions {
            commands: positions(log)
                .zip(positions(first))
                .map(|(from, to)| ((from.index, from.ordinal), to))
                .collect(),
            other_indexes: non_command_indexes(log).into_iter().zip(non_command_indexes(first)).collect(),
        }))
    }

    fn map_position(&self, position: Position) -> Position {
        if let Some(other) = self.0.commands.get(&(position.index, position.ordinal)) {
            return *other;
        }
        Position {
            index: self.0.other_indexes.get(&position.index).copied().unwrap_or(position.index),
            ..position
        }
    }
}

impl Interceptor for PositionMapper {
    fn before(
        &self,
        _request: CallKind,
        at: Position,
        _instance: &mut dyn Instance,
    ) -> Result<Position, HostFault> {
        Ok(self.map_position(at))
    }
}

/// Returns the number of commands in an entry.
pub(super) fn command_count(entry: &Entry) -> usize {
    match &entry.body {
        EntryBody::Commands { commands, .. } => commands.len(),
        _ => 0,
    }
}

fn positions(log: &[Entry]) -> impl Iterator<Item = Position> + '_ {
    log.iter().flat_map(|entry| {
        let time_ms = entry.body.time_ms().unwrap_or_default();
        (0..).take(command_count(entry)).map(move |ordinal| Position { index: entry.index, ordinal, time_ms })
    })
}
