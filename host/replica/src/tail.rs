//! Writes and replays the tail of a snapshot: the log entries between the plugin's saved state and the
//! snapshot's own index.
//!
//! Each entry is a length-prefixed protobuf message. The tail has no checksums, and relies on those of the
//! whole snapshot to detect missing or damaged data.

use crate::{
    CommittedEntry, ReplicaFault, ReplicaStart,
    execution::{ApplyInstance, LogCalls, Replay, SkippedCalls},
    ports::{CallFailure, HostFault, SnapshotHeader, SnapshotTail},
    range::{RangeChange, SliceCall},
    sink::LentReader,
};
use bytes::Bytes;
use prost::Message;
use quorate_proto::{entry::EntryBody, log::v1 as wire};
use std::{
    io::{self, ErrorKind, Read, Write},
    sync::Arc,
};

/// The maximum size of a tail entry, including its metadata. It keeps a damaged length from causing a huge
/// allocation.
const ENTRY_BYTES_MAX: u64 = 64 << 20;
/// The size of the length prefix of each entry.
const LENGTH_BYTES: usize = 4;

#[derive(Clone, PartialEq, Message)]
struct TailEntry {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(bytes = "bytes", tag = "2")]
    body: Bytes,
    /// The ordinals of the calls that a replay must skip, such as those that trapped.
    #[prost(uint32, repeated, tag = "3")]
    skipped_ordinals: Vec<u32>,
    /// The ordinal from which the rest of the entry was not executed, for example because the group was
    /// frozen or the entry's output limit was reached.
    #[prost(uint32, optional, tag = "4")]
    end_ordinal: Option<u32>,
    /// The effect of a resharding entry (`RangeOrder`). Written since protocol level 16.
    #[prost(message, optional, tag = "5")]
    range_change: Option<TailRangeChange>,
}

#[derive(Clone, PartialEq, Message)]
struct TailRangeChange {
    #[prost(message, optional, tag = "1")]
    range: Option<wire::RangeState>,
    #[prost(uint64, tag = "2")]
    time_ms: u64,
    /// Absent if the plugin was not called.
    #[prost(bytes = "bytes", optional, tag = "3")]
    reply: Option<Bytes>,
    /// How many bytes of state the plugin was asked to release to another key range. Absent if the plugin
    /// adopted state instead.
    #[prost(uint32, optional, tag = "4")]
    release_bytes: Option<u32>,
    /// The length of the call's input: the lowest key position that may be released to another range, or the
    /// state that is adopted from one. The input is stored after the message, because it can exceed
    /// `ENTRY_BYTES_MAX`.
    #[prost(uint64, tag = "5")]
    input_bytes: u64,
}

impl TailRangeChange {
    /// Returns the message, and the input that must be written after it.
    fn from_change(RangeChange { range, time_ms, call }: &RangeChange) -> (Self, &[u8]) {
        let (release_bytes, input): (_, &[u8]) = match call {
            Some((SliceCall::Release { floor, bytes }, _)) => (Some(*bytes), floor),
            Some((SliceCall::Adopt { state }, _)) => (None, state),
            None => (None, &[]),
        };
        let (range, reply) = (Some(range.as_ref().into()), call.as_ref().map(|(_, reply)| reply.clone()));
        (Self { range, time_ms: *time_ms, reply, release_bytes, input_bytes: input.len() as u64 }, input)
    }

    fn read_input(self, source: &mut dyn Read) -> Result<RangeChange, HostFault> {
        let input = read_bytes(source, self.input_bytes)?;
        let call = match self.release_bytes {
            Some(bytes) => SliceCall::Release { floor: input, bytes },
            None => SliceCall::Adopt { state: input },
        };
        let range = Arc::new(self.range.unwrap_or_default().into());
        Ok(RangeChange { range, time_ms: self.time_ms, call: self.reply.map(|reply| (call, reply)) })
    }
}

/// Appends an applied entry to the tail, together with the calls that a replay must skip.
pub(crate) fn write(
    sink: &mut dyn Write,
    entry: &CommittedEntry,
    skipped: &SkippedCalls,
) -> Result<(), HostFault> {
    let (skipped_ordinals, end_ordinal) = skipped.for_entry(entry.index);
    let (range_change, input) = skipped.range_change(entry.index).map(TailRangeChange::from_change).unzip();
    let message = TailEntry {
        term: entry.term,
        body: entry.body.encode(),
        skipped_ordinals,
        end_ordinal,
        range_change,
    };
    let length = u32::try_from(message.encoded_len())
        .map_err(|error| HostFault::new(format!("entry {} is too large", entry.index), error))?;
    sink.write_all(&length.to_le_bytes())?;
    sink.write_all(&message.encode_to_vec())?;
    sink.write_all(input.unwrap_or_default())?;
    Ok(())
}

/// Brings a fresh instance to the snapshot's index, by loading the plugin's saved state and replaying the log
/// entries that follow it in the snapshot.
pub(crate) fn load(
    start: &ReplicaStart,
    mut instance: ApplyInstance,
    header: &SnapshotHeader,
    tail: &SnapshotTail,
    source: Box<dyn Read + Send>,
) -> Result<Result<ApplyInstance, CallFailure>, ReplicaFault> {
    let tail_fault = || ReplicaFault::context("reading the tail of a snapshot");
    if header.point.range.is_some() {
        instance.set_range(&tail.saved.range.clone().unwrap_or_default());
    }
    let reader = LentReader::new(source, tail.saved_bytes);
    let loaded = instance.load(tail.saved.position(), reader.source());
    if let Err(failure) = loaded.map_err(ReplicaFault::context("loading a snapshot"))? {
        return Ok(Err(failure));
    }
    let mut source = reader.reclaim().map_err(tail_fault())?;
    let mut timers = tail.saved.timers.clone();
    for index in tail.saved.index + 1..header.point.index {
        let (entry, skipped) = read(source.as_mut(), index).map_err(tail_fault())?;
        let mut replay = Replay {
            start,
            instance: &mut instance,
            timers: &mut timers,
            skipped: &skipped,
            on_call: &mut |_, _| {},
        };
        if replay.replay_entry(&entry, None)?.is_err() {
            return Err(ReplicaFault::Diverged { base: tail.saved.index, index });
        }
    }
    // Read to the end, so that a source that checksums its whole content can report a mismatch.
    match source.read(&mut [0; 1]).map_err(HostFault::from).map_err(tail_fault())? {
        0 => Ok(Ok(instance)),
        _ => Err(tail_fault()(damaged("unexpected trailing data"))),
    }
}

pub(crate) fn read(source: &mut dyn Read, index: u64) -> Result<(CommittedEntry, SkippedCalls), HostFault> {
    let mut length = [0; LENGTH_BYTES];
    source.read_exact(&mut length).map_err(read_fault)?;
    let length = u64::from(u32::from_le_bytes(length));
    if length > ENTRY_BYTES_MAX {
        return Err(damaged("an entry exceeds the maximum size"));
    }
    let message = TailEntry::decode(read_bytes(source, length)?)
        .map_err(|error| HostFault::new("decoding an entry of a snapshot's tail", error))?;
    let body = EntryBody::decode(&message.body)
        .map_err(|error| HostFault::new(format!("decoding entry {index} of a snapshot's tail"), error))?;
    let mut skipped = SkippedCalls::from_entry(index, message.skipped_ordinals, message.end_ordinal);
    if let Some(change) = message.range_change {
        skipped.add_range_change(index, change.read_input(source)?);
    }
    Ok((CommittedEntry { index, term: message.term, body }, skipped))
}

/// Reads exactly `length` bytes. Allocates only as much as the source provides, so a damaged length is
/// harmless.
fn read_bytes(source: &mut dyn Read, length: u64) -> Result<Bytes, HostFault> {
    let mut bytes = Vec::new();
    source.take(length).read_to_end(&mut bytes)?;
    if u64::try_from(bytes.len()) != Ok(length) {
        return Err(damaged("unexpected end of data"));
    }
    Ok(bytes.into())
}

fn read_fault(error: io::Error) -> HostFault {
    match error.kind() {
        ErrorKind::UnexpectedEof => damaged("unexpected end of data"),
        _ => error.into(),
    }
}

fn damaged(cause: &str) -> HostFault {
    HostFault::from_message(format!("the tail of a snapshot is damaged: {cause}"))
}
