//! Fuzz target for the contents of a snapshot: store blocks, sessions, log entries, and imported events and
//! idempotency keys. See `tests/fuzz/README.md`.

mod import;

use super::format::{Block, BlockReader, Encoder, StreamDecoder};
use crate::{
    Command, CommittedEntry, EntryBody,
    execution::SkippedCalls,
    in_memory::MemoryStore,
    tables::{EventStream, Tables},
    tail,
};
use bytes::Bytes;
use quorate_types::SessionId;

type Blocks = Vec<Vec<(Bytes, Bytes)>>;

// The first byte of an input selects the format to test.
const STORE: u8 = 0;
const STORE_WITH_REPAIRED_CHECKSUMS: u8 = 1;
const SESSIONS: u8 = 2;
const TAIL: u8 = 3;
const ENTRY: u8 = 4;
const IMPORT: u8 = 5;

/// Returns valid inputs to seed the corpus.
pub fn seeds() -> Vec<Vec<u8>> {
    let pair = |key: &'static str, value: &'static str| (Bytes::from(key), Bytes::from(value));
    let store = encode(&vec![vec![pair("", "1"), pair("a", "")], vec![pair("b", "two")]]);
    let sessions: [&[u8]; 6] = [
        &[SESSIONS, 16, 0, 0, 0],
        &[1; 16],
        &[2, 0, 0, 0, 8, 9],
        &[24, 0, 0, 0],
        &[1; 24],
        b"\x04\0\0\0\x2a\x02ok",
    ];
    let mut seeds = vec![
        [&[STORE, 3][..], &store].concat(),
        [&[STORE_WITH_REPAIRED_CHECKSUMS, 40][..], &store].concat(),
        sessions.concat(),
        [&[SESSIONS][..], &retained().encode()].concat(),
        [&[IMPORT][..], &import::seed(retained())].concat(),
    ];
    let close = Command::CloseSession { session: SessionId { term: 2, number: 1 } };
    for body in [
        EntryBody::commands(5, [Command::new("put a 1")]),
        EntryBody::commands(5, [Command::new("put a 1"), close]),
        EntryBody::commands(5, [Command::keyed("put a 1", "key".parse().expect("a valid key"))]),
        EntryBody::VerifyDigest { time_ms: 5, index: 3, digest: [7; 32], agreed: 2 },
    ] {
        seeds.push([&[ENTRY][..], &body.encode()[..]].concat());
        let mut seed = vec![TAIL];
        tail::write(&mut seed, &CommittedEntry { index: 2, term: 1, body }, &SkippedCalls::default())
            .expect("writing to a Vec cannot fail");
        seeds.push(seed);
    }
    seeds
}

/// Returns tables with two pages of events, one consumer, and one idempotency key of each kind.
fn retained() -> Tables {
    let record = [&b"\x08\x09\x12\x20"[..], &[7; 32], b"\x1a\x04\x2a\x02ok"].concat();
    let rows: [(&[u8], &[u8]); 6] = [
        (b"\x01", b""),
        (b"\x02\0\0\0\0\0\0\0\x01", b"\x28\x01\x32\x0e\0\0\0\0\x01\0\0\0t\x01\0\0\0p"),
        (b"\x02\0\0\0\0\0\0\0\x02", b"\x08\x02\x20\xae\x01\x28\x01\x32\x0e\0\0\0\0\x01\0\0\0t\x01\0\0\0q"),
        (b"\x03billing", b"\0\0\0\0\0\0\0\x01"),
        (b"\x04\0\0\0\0key", &record),
        (b"\x05\0route\0\x01key", &record),
    ];
    let mut tables = Tables::default();
    tables.load(rows.map(|(key, value)| ([&[0; 8][..], key].concat(), value.to_vec()))).expect("valid rows");
    tables
}

/// Returns whether the input was accepted. Panics if a property is violated.
pub fn run(input: &[u8]) -> bool {
    match *input {
        [STORE, chunk, ref stream @ ..] => check_store(stream, usize::from(chunk) + 1),
        [STORE_WITH_REPAIRED_CHECKSUMS, chunk, ref stream @ ..] => {
            let mut stream = stream.to_vec();
            repair_checksums(&mut stream);
            check_store(&stream, usize::from(chunk) + 1)
        }
        [SESSIONS, ref rows @ ..] => check_sessions(rows),
        [TAIL, ref entry @ ..] => check_tail(entry),
        [ENTRY, ref entry @ ..] => check_entry(entry),
        [IMPORT, ref state @ ..] => import::check(state),
        _ => false,
    }
}

fn encode(blocks: &Blocks) -> Vec<u8> {
    let (mut encoder, magic) = Encoder::begin();
    let mut stream = magic.to_vec();
    for pairs in blocks {
        let mut block = Block::with_capacity(0);
        pairs.iter().for_each(|(key, value)| block.add(key, value));
        stream.extend_from_slice(&encoder.block(block).expect("inputs are small"));
    }
    stream.extend_from_slice(&encoder.end());
    stream
}

/// Recomputes checksums as far as the framing is intact, so that mutated inputs reach the code after the
/// checksum checks.
fn repair_checksums(stream: &mut [u8]) -> Option<()> {
    let (mut rest, mut total) = (stream.get_mut(8..)?, 0);
    loop {
        let (length, body) = rest.split_first_chunk_mut::<4>()?;
        if *length == [0; 4] {
            let (count, checksum) = body.split_at_mut_checked(8)?;
            *checksum.first_chunk_mut::<4>()? = crc32c::crc32c_append(total, count).to_le_bytes();
            return Some(());
        }
        let (checksum, body) = body.split_first_chunk_mut::<4>()?;
        let (pairs, next) = body.split_at_mut_checked(u32::from_le_bytes(*length) as usize)?;
        *checksum = crc32c::crc32c(pairs).to_le_bytes();
        total = crc32c::crc32c_append(total, &checksum[..]);
        rest = next;
    }
}

/// Decodes with the blocking reader that is used for files. Returns `None` if the stream is invalid.
fn read(mut stream: &[u8], blocks: &mut Blocks) -> Option<()> {
    let mut reader = BlockReader::begin(&mut stream).ok()?;
    while let Some(block) = reader.next_block().ok()? {
        blocks.push(block);
    }
    Some(())
}

/// Decodes in chunks, as when receiving from the network. If `resumes` is set, the transfer is interrupted
/// and resumed after each block.
fn receive(stream: &[u8], chunk_bytes: usize, resumes: bool, blocks: &mut Blocks) -> Option<()> {
    let mut decoder = StreamDecoder::default();
    while let Some(chunk) = stream[usize::try_from(decoder.received()).ok()?..].chunks(chunk_bytes).next() {
        decoder.push(Bytes::copy_from_slice(chunk));
        while let Some(block) = decoder.next_block().ok()? {
            blocks.push(block);
            if resumes {
                decoder = StreamDecoder::new(decoder.position().clone());
            }
        }
    }
    decoder.has_ended().then_some(())
}

fn check_store(stream: &[u8], chunk_bytes: usize) -> bool {
    let mut blocks = Blocks::new();
    let is_valid = read(stream, &mut blocks).is_some();
    for resumes in [false, true] {
        let mut received = Blocks::new();
        assert_eq!(receive(stream, chunk_bytes, resumes, &mut received).is_some(), is_valid);
        assert_eq!(received, blocks);
    }
    assert!(blocks.iter().flatten().is_sorted_by(|left, right| left.0 < right.0));
    assert_eq!(encode(&blocks) == stream, is_valid, "exactly the encoder's output is valid");
    is_valid
}

fn check_sessions(rows: &[u8]) -> bool {
    let mut sessions = Tables::default();
    if sessions.decode(Bytes::copy_from_slice(rows)).is_err() {
        return false;
    }
    let mut decoded = sessions.without_rows();
    decoded.decode(sessions.encode()).expect("encoded tables must decode");
    assert_eq!(decoded, sessions);
    if let Some(events) = &decoded.events {
        assert_eq!(events.consumers().count() as u64, events.consumer_count());
        if !decoded.is_on_disk() {
            check_events(events, &MemoryStore::default());
        }
    }
    true
}

/// Checks that a stream has all the events that it counts.
fn check_events(events: &EventStream, store: &MemoryStore) {
    let read = events.after(events.oldest(), store).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    assert_eq!(read.expect("an accepted stream must be readable").len() as u64, events.count());
}

fn check_tail(mut bytes: &[u8]) -> bool {
    let Ok((entry, skipped)) = tail::read(&mut bytes, 2) else { return false };
    let mut written: Vec<u8> = Vec::new();
    tail::write(&mut written, &entry, &skipped).expect("writing to a Vec cannot fail");
    let (decoded, decoded_skipped) =
        tail::read(&mut written.as_slice(), 2).expect("a written entry must be readable");
    assert_eq!((decoded, decoded_skipped.for_entry(2)), (entry, skipped.for_entry(2)));
    true
}

fn check_entry(bytes: &[u8]) -> bool {
    let Ok(body) = EntryBody::decode(&Bytes::copy_from_slice(bytes)) else { return false };
    let encoded = body.encode();
    assert_eq!(EntryBody::peek_time_ms(&encoded), body.time_ms());
    assert_eq!(EntryBody::decode(&encoded).expect("an encoded entry must decode"), body);
    true
}

#[test]
fn fuzz_seed_inputs_are_accepted() {
    for seed in seeds() {
        assert!(run(&seed), "{}", seed.escape_ascii());
    }
}
