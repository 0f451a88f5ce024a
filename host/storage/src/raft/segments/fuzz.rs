//! Fuzz target for segment replay. See `tests/fuzz/README.md`.

use super::{
    EntryLocation, RecordReader, Segment, SegmentEnd, SegmentWriter, WRITE_HEADER_BYTES, replay,
    sectors::{self, BLOCK_BYTES, SECTOR_BYTES, SectorBuffer},
};
use crate::{
    raft::{
        keys,
        overlay::Overlay,
        records::{entry_record_bytes, unseal_entry},
        updates::{Updates, each_update},
    },
    record::seal,
};
use prost::Message;
use quorate_consensus::LogEntry;
use quorate_proto::storage::v1::{SegmentWrite, replica_update::Update};
use quorate_types::GroupId;
use std::{env, fs, ops::Range, process, sync::Arc, sync::LazyLock, thread};

const GROUP: GroupId = GroupId(7);
const SEGMENT: u64 = 9;
const WRITES_MAX: usize = 4;
const ENTRIES_PER_WRITE_MAX: usize = 3;
const ENTRY_BYTES_MAX: usize = 2_500;

// The kinds of damage, selected by the first byte of an input.
const TRUNCATE: u8 = 0;
const LOSE_SECTORS: u8 = 1;
const FLIP_BITS: u8 = 2;
const FORGE: u8 = 3;

/// A recycled file, filled by an earlier segment.
static RECYCLED: LazyLock<Vec<u8>> =
    LazyLock::new(|| stamped(SEGMENT - 1, &vec![0xaa; WRITES_MAX * 2 * BLOCK_BYTES]));

/// Valid inputs.
pub fn seeds() -> Vec<Vec<u8>> {
    let entries = [LogEntry { index: 2, term: 1, data: "put a 1".into() }];
    let mut updates = Updates::default();
    updates.push(GROUP, Update::Begun(Default::default()));
    updates.append(GROUP, &entries);
    updates.push(GROUP, Update::HardState(Default::default()));
    let writes: &[u8] = b"put a 1,put b 2\n\n\xffa large entry,\xffand another one";
    vec![
        [&[TRUNCATE, 0, 40, 0], writes].concat(),
        [&[LOSE_SECTORS, 2, 1, 2], writes].concat(),
        [&[FLIP_BITS, 200, 0, 1], writes].concat(),
        [&[FORGE, 200, 0, 0, 0][..], &updates.write.encode_to_vec()].concat(),
    ]
}

/// Returns whether the segment could be replayed. Panics if a property is violated.
pub fn run(input: &[u8]) -> bool {
    let name = format!("quorate-fuzz-{}-{:?}.segment", process::id(), thread::current().id());
    let segment = Arc::new(Segment { number: SEGMENT, path: env::temp_dir().join(name) });
    let is_accepted = match *input {
        [FORGE, a, b, c, d, ref message @ ..] => replay_forged(&segment, [a, b, c, d], message),
        [damage @ ..FORGE, low, high, argument, ref writes @ ..] => {
            replay_damaged(&segment, writes, damage, u16::from_le_bytes([low, high]).into(), argument)
        }
        _ => return false,
    };
    segment.remove().expect("the file exists");
    is_accepted
}

fn stamped(segment: u64, content: &[u8]) -> Vec<u8> {
    let mut blocks = SectorBuffer::default();
    blocks.begin(segment, sectors::sector_bytes_for(content.len()).next_multiple_of(BLOCK_BYTES));
    blocks.put(content);
    blocks.finish(<[u8]>::to_vec)
}

/// Replays one write that has an arbitrary length and message, but valid stamps and checksums.
fn replay_forged(segment: &Arc<Segment>, length: [u8; 4], message: &[u8]) -> bool {
    let key = segment.key(0);
    let changes = seal(&key, &[message]);
    let changes_bytes = u32::try_from(changes.len()).expect("inputs are small");
    let file = stamped(SEGMENT, &[seal(&key, &[&length, &changes_bytes.to_le_bytes()]), changes].concat());
    fs::write(&segment.path, &file).expect("a temporary file");
    let mut count = 0;
    let replayed = replay(segment, |write, offset| {
        count += 1;
        assert_eq!(count, 1, "the same write is replayed again");
        assert_eq!(offset as usize, WRITE_HEADER_BYTES + changes_bytes as usize);
        let mut overlay = Overlay::default();
        overlay.add_write(segment, write, offset);
        for group in each_update(write).filter_map(|(group, _)| overlay.group(group)) {
            let locations = group.locations(0, u64::MAX);
            assert_eq!(group.last().is_none(), locations.is_empty());
            for location in &locations {
                RecordReader::default().read(location).expect("the entries of a write are inside the file");
            }
        }
    });
    replayed.is_ok()
}

struct ExpectedWrite {
    /// The arguments that replay must pass to its callback.
    expected: (SegmentWrite, u32),
    entries: Vec<(LogEntry, EntryLocation)>,
    /// The byte range of the write's sectors, without padding.
    sectors: Range<usize>,
}

/// Performs one write per line of `text`, with one entry per comma-separated field. A field's first byte is
/// its repeat count.
fn write_all(segment: &Arc<Segment>, text: &[u8]) -> Vec<ExpectedWrite> {
    fs::write(&segment.path, &*RECYCLED).expect("a temporary file");
    let mut writer = SegmentWriter::begin(segment.clone()).expect("the file exists");
    let (mut all, mut start, mut index) = (Vec::new(), 0, 1);
    for line in text.split(|byte| *byte == b'\n').take(WRITES_MAX) {
        let mut entries = Vec::new();
        for field in line.split(|byte| *byte == b',').take(ENTRIES_PER_WRITE_MAX) {
            let mut data = field.repeat(field.first().map_or(0, |count| usize::from(*count)));
            data.truncate(ENTRY_BYTES_MAX);
            index += 1;
            entries.push(LogEntry { index, term: 1, data: data.into() });
        }
        let mut updates = Updates::default();
        updates.append(GROUP, &entries);
        let mut offset = writer.write(&updates).expect("free space");
        let expected = (updates.write.clone(), offset);
        let mut located = Vec::new();
        for entry in &entries {
            let bytes = u32::try_from(entry_record_bytes(entry)).expect("entries are small");
            located.push((entry.clone(), EntryLocation { segment: segment.clone(), offset, bytes }));
            offset += bytes;
        }
        let end = sectors::sector_bytes_for(offset as usize);
        all.push(ExpectedWrite { expected, entries: located, sectors: start..end });
        start = end.next_multiple_of(BLOCK_BYTES);
    }
    all
}

/// A torn last write must be dropped, and other damage must be reported or harmless.
fn replay_damaged(segment: &Arc<Segment>, text: &[u8], damage: u8, position: usize, argument: u8) -> bool {
    let written = write_all(segment, text);
    let mut file = fs::read(&segment.path).expect("the file exists");
    // The number of writes that must survive, or `None` if replay must fail.
    let survivors = match damage {
        TRUNCATE => {
            file.truncate(position);
            Some(written.iter().filter(|write| write.sectors.end <= position).count())
        }
        LOSE_SECTORS => {
            let torn = usize::from(argument) % written.len();
            let sectors = written[torn].sectors.clone().step_by(SECTOR_BYTES).enumerate();
            let mut survivors = Some(written.len());
            for (_, start) in sectors.filter(|(bit, _)| (position >> *bit) & 1 == 1) {
                file[start..][..SECTOR_BYTES].copy_from_slice(&RECYCLED[start..][..SECTOR_BYTES]);
                survivors = (torn + 1 == written.len()).then_some(torn);
            }
            survivors
        }
        _ => {
            file[position % RECYCLED.len()] ^= argument;
            Some(written.len())
        }
    };
    fs::write(&segment.path, &file).expect("a temporary file");
    let is_corrupt = damage == FLIP_BITS && argument != 0;
    let mut found = Vec::new();
    let Ok(end) = replay(segment, |write, offset| found.push((write.clone(), offset))) else {
        assert!(is_corrupt || survivors.is_none(), "a power cut is mistaken for corruption");
        return false;
    };
    let survivors = &written[..survivors.expect("the loss of a synced write is reported")];
    assert_eq!(found, survivors.iter().map(|write| write.expected.clone()).collect::<Vec<_>>());
    let offset = survivors.last().map_or(0, |write| write.sectors.end.next_multiple_of(BLOCK_BYTES));
    assert_eq!(end, SegmentEnd::Open { offset: offset as u64 });
    let mut reader = RecordReader::default();
    for (entry, location) in survivors.iter().flat_map(|write| &write.entries) {
        let record = reader.read(location).expect("the entry is inside the file");
        match unseal_entry(&keys::entry(GROUP, entry.index), entry.index, &record) {
            Ok(read) => assert_eq!(read, *entry),
            Err(error) => assert!(is_corrupt, "{error}"),
        }
    }
    true
}

#[test]
fn fuzz_seed_inputs_are_accepted() {
    for seed in seeds() {
        assert!(run(&seed), "{}", seed.escape_ascii());
    }
}

#[test]
fn zero_length_write_is_refused() {
    assert!(!run(&[FORGE, 0, 0, 0, 0]));
}

#[test]
fn out_of_bounds_entries_are_refused() {
    use quorate_proto::storage::v1::AppendedEntries;
    let is_accepted = |first: u64, bytes: u32| {
        let mut updates = Updates::default();
        let entries = AppendedEntries { first, last_term: 1, record_bytes: vec![bytes; 2] };
        updates.push(GROUP, Update::Appended(entries));
        run(&[&[FORGE, 200, 0, 0, 0][..], &updates.write.encode_to_vec()].concat())
    };
    assert!(is_accepted(2, 20));
    assert!(!is_accepted(2, 100));
    assert!(!is_accepted(2, u32::MAX));
    assert!(!is_accepted(u64::MAX, 20));
}
