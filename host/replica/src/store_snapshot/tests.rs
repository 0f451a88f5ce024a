//! Tests of the store snapshot format: encoding, seeking, incremental decoding and damage detection.

use super::{
    StoreStream, StreamDecoder, StreamPosition,
    format::{Block, BlockReader, Encoder},
    load_pairs,
};
use crate::{
    in_memory::MemoryStore,
    ports::{
        AppliedPoint, HostFault, KeyRange, ScanRange, SnapshotHeader, StateLoader, StateStore, StoreChanges,
        StoreView,
    },
};
use bytes::Bytes;
use quorate_proto::entry::Configuration;
use quorate_types::{MachineKind, PluginDigest};
use std::sync::Arc;

type Pairs = Vec<(Bytes, Bytes)>;

fn pairs(count: usize, value_bytes: usize) -> Pairs {
    (0..count).map(|position| (format!("key-{position:06}").into(), vec![b'v'; value_bytes].into())).collect()
}

fn encode(blocks: &[Pairs]) -> Vec<u8> {
    let (mut encoder, magic) = Encoder::begin();
    let mut content = magic.to_vec();
    for block in blocks {
        let mut next = Block::with_capacity(0);
        block.iter().for_each(|(key, value)| next.add(key, value));
        content.extend_from_slice(&encoder.block(next).expect("no fault"));
    }
    content.extend_from_slice(&encoder.end());
    content
}

fn stream(view: Arc<dyn StoreView>) -> StoreStream {
    let header = SnapshotHeader {
        point: AppliedPoint::initial(Configuration::default()),
        kind: MachineKind::Store,
        plugin: PluginDigest::of(b"a plugin"),
        state_version: 1,
        tail: None,
    };
    StoreStream::new(header, view)
}

/// Reads a whole stream, at most `bytes_max` bytes at a time.
fn read_stream(stream: &mut StoreStream, bytes_max: usize) -> Result<Vec<u8>, HostFault> {
    let mut content = Vec::new();
    loop {
        let part = stream.read_at(content.len() as u64, bytes_max)?;
        if part.is_empty() {
            return Ok(content);
        }
        content.extend_from_slice(&part);
    }
}

/// Decodes a stream that arrives in chunks of `chunk_bytes` bytes.
fn decode_in_chunks(content: &[u8], chunk_bytes: usize) -> Result<Pairs, HostFault> {
    let mut decoder = StreamDecoder::default();
    let mut pairs = Vec::new();
    for chunk in content.chunks(chunk_bytes) {
        decoder.push(Bytes::copy_from_slice(chunk));
        while let Some(block) = decoder.next_block()? {
            pairs.extend(block);
        }
    }
    assert_eq!(decoder.received(), content.len() as u64);
    if decoder.has_ended() { Ok(pairs) } else { Err(HostFault::from_message("the stream is incomplete")) }
}

/// Creates a store with many small pairs, followed by three that are each larger than one scan.
fn store() -> (MemoryStore, Pairs) {
    let store = MemoryStore::default();
    let large = (0..3).map(|position| (format!("large-{position}").into(), Bytes::from(vec![1; 1200 << 10])));
    let all: Pairs = pairs(10_000, 1).into_iter().chain(large).collect();
    let keys = all.iter().map(|(key, value)| (key.clone(), Some(value.clone()))).collect();
    let point = AppliedPoint::initial(Configuration::default());
    store.commit(StoreChanges { keys, ..StoreChanges::default() }, &point).expect("no fault");
    (store, all)
}

fn read(mut content: &[u8]) -> Result<Pairs, HostFault> {
    let mut reader = BlockReader::begin(&mut content)?;
    let mut pairs = Vec::new();
    while let Some(block) = reader.next_block()? {
        pairs.extend(block);
    }
    Ok(pairs)
}

#[test]
fn pairs_round_trip() {
    for blocks in
        [vec![], vec![pairs(1, 0)], vec![pairs(10, 100)[..4].to_vec(), pairs(10, 100)[4..].to_vec()]]
    {
        let expected: Pairs = blocks.concat();
        assert_eq!(read(&encode(&blocks)).expect("just written"), expected);
    }
}

#[test]
fn empty_key_and_empty_values_round_trip() {
    let block = vec![(Bytes::new(), Bytes::new()), (Bytes::from_static(b"\0"), Bytes::new())];
    assert_eq!(read(&encode(std::slice::from_ref(&block))).expect("just written"), block);
}

#[test]
fn every_flipped_bit_is_detected() {
    let content = encode(&[pairs(3, 5), pairs(6, 5)[3..].to_vec()]);
    for position in 0..content.len() {
        for bit in 0..8 {
            let mut damaged = content.clone();
            damaged[position] ^= 1 << bit;
            assert!(read(&damaged).is_err(), "bit {bit} of byte {position}");
        }
    }
}

#[test]
fn truncation_and_trailing_data_are_detected() {
    let content = encode(&[pairs(3, 5)]);
    for end in 0..content.len() {
        assert!(read(&content[..end]).is_err(), "{end} bytes of {}", content.len());
    }
    let longer = [&content[..], b"x"].concat();
    assert!(read(&longer).expect_err("one byte too many").to_string().contains("trailing data"));
}

#[test]
fn missing_block_and_unordered_keys_are_detected() {
    let (first, second) = (pairs(3, 5), pairs(6, 5)[3..].to_vec());
    let whole = encode(&[first.clone(), second.clone()]);
    let block = encode(std::slice::from_ref(&first)).len() - encode(&[]).len();
    let without_first = [&whole[..8], &whole[8 + block..]].concat();
    assert!(read(&without_first).expect_err("a block is missing").to_string().contains("missing"));
    let error = read(&encode(&[second, first])).expect_err("the blocks are swapped");
    assert!(error.to_string().contains("ascend"), "{error}");
}

#[test]
fn unknown_format_is_distinguished_from_damage() {
    let mut content = encode(&[]);
    content[7] = 2;
    let error = read(&content).expect_err("the format is too new");
    assert!(error.to_string().contains("format 2"), "{error}");
    assert!(read(b"not at all a snapshot").expect_err("nonsense").to_string().contains("invalid header"));
}

#[test]
fn oversized_block_length_is_refused() {
    let mut content = encode(&[pairs(1, 1)]);
    content[8..12].copy_from_slice(&u32::MAX.to_le_bytes());
    let error = read(&content).expect_err("the block claims to be 4 GiB long");
    assert!(error.to_string().contains("exceeds the maximum size"), "{error}");
}

#[test]
fn large_store_is_written_and_loaded_in_blocks() {
    struct CountingLoader(Vec<usize>, usize);
    impl StateLoader for &mut CountingLoader {
        fn put(&mut self, pairs: Pairs) -> Result<(), HostFault> {
            self.0.push(pairs.len());
            self.1 += pairs.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
            Ok(())
        }
        fn finish(self: Box<Self>, _point: &AppliedPoint) -> Result<(), HostFault> {
            Ok(())
        }
    }
    let (store, all) = store();
    let content = read_stream(&mut stream(store.view().expect("no fault")), usize::MAX).expect("no fault");
    let mut counting = CountingLoader(Vec::new(), 0);
    load_pairs(&mut content.as_slice(), &mut &mut counting).expect("just written");
    assert_eq!(counting.0.iter().sum::<usize>(), all.len());
    assert_eq!(counting.0[..2], [4_096, 4_096]);
    assert!(counting.0.len() >= 6, "{:?}", counting.0);
    assert_eq!(read(&content).expect("just written"), all);
}

#[test]
fn store_read_error_aborts_the_snapshot_stream() {
    struct FailingView;
    impl StoreView for FailingView {
        fn get(&self, _key: &[u8]) -> Result<Option<Bytes>, HostFault> {
            Err(HostFault::from_message("broken"))
        }
        fn scan(&self, range: &ScanRange) -> Result<Pairs, HostFault> {
            if range.keys == KeyRange::all() {
                Ok(pairs(1, 1))
            } else {
                Err(HostFault::from_message("broken"))
            }
        }
    }
    assert!(read_stream(&mut stream(Arc::new(FailingView)), usize::MAX).is_err());
}

#[test]
fn stream_is_identical_from_any_offset() {
    let (store, _) = store();
    let mut stream = stream(store.view().expect("no fault"));
    let whole = read_stream(&mut stream, usize::MAX).expect("no fault");
    assert_eq!(read_stream(&mut stream, 100_000).expect("no fault"), whole);
    for offset in [0, 1, 7, 8, 9, 70_000, 2_000_000, 300, whole.len() - 1, 20] {
        let part = stream.read_at(offset as u64, 1_000).expect("no fault");
        assert!(!part.is_empty() && whole[offset..].starts_with(&part), "{offset}");
    }
    assert!(stream.read_at(whole.len() as u64, 1).expect("no fault").is_empty());
    assert!(stream.read_at(u64::MAX, 1).expect("no fault").is_empty());
}

#[test]
fn decoder_accepts_any_chunk_size() {
    let content = encode(&[pairs(3, 5), pairs(2_000, 1)[3..].to_vec()]);
    for chunk_bytes in [1, 7, 8, 9, 100, content.len()] {
        assert_eq!(
            decode_in_chunks(&content, chunk_bytes).expect("just written"),
            pairs(2_000, 1)[..3]
                .iter()
                .map(|(key, _)| (key.clone(), Bytes::from(vec![b'v'; 5])))
                .chain(pairs(2_000, 1).into_iter().skip(3))
                .collect::<Pairs>()
        );
    }
}

#[test]
fn decoder_detects_damaged_and_truncated_streams() {
    let content = encode(&[pairs(3, 5), pairs(6, 5)[3..].to_vec()]);
    for position in 0..content.len() {
        let mut damaged = content.clone();
        damaged[position] ^= 1;
        assert!(decode_in_chunks(&damaged, 11).is_err(), "byte {position}");
        assert!(decode_in_chunks(&content[..position], 11).is_err(), "{position} bytes");
    }
    let longer = [&content[..], b"x"].concat();
    assert!(
        decode_in_chunks(&longer, 1_000)
            .expect_err("one byte too many")
            .to_string()
            .contains("trailing data")
    );
}

#[test]
fn decoder_resumes_from_a_saved_position() {
    let blocks = [pairs(3, 5), pairs(6, 5)[3..].to_vec(), pairs(9, 5)[6..].to_vec()];
    let content = Bytes::from(encode(&blocks));
    let mut first = StreamDecoder::default();
    first.push(content.slice(..content.len() / 2));
    let mut read: Pairs = Vec::new();
    while let Some(block) = first.next_block().expect("just written") {
        read.extend(block);
    }
    let position: StreamPosition = first.position().clone();
    assert!(position.pairs > 0 && position.offset < first.received());
    let offset = usize::try_from(position.offset).expect("short");
    let mut second = StreamDecoder::new(position.clone());
    second.push(content.slice(offset..));
    while let Some(block) = second.next_block().expect("just written") {
        read.extend(block);
    }
    assert!(second.has_ended());
    assert_eq!(read, blocks.concat());
    // Resuming with a position that does not match the offset must fail.
    let mut wrong = StreamDecoder::new(StreamPosition { pairs: position.pairs + 1, ..position });
    wrong.push(content.slice(offset..));
    assert!(std::iter::repeat_with(|| wrong.next_block()).take(9).any(|read| read.is_err()));
}
