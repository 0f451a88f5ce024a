//! Tests of copying a state whose tables are on disk into a new group.

use super::*;
use crate::{
    ConsumerChange, ConsumerCommand, EntryBody,
    in_memory::MemoryDisk,
    ports::{SnapshotHeader, Snapshots},
    tables::{RowFilter, RowKind},
    tests::{
        harness::reply_text,
        user_shares::{is_share_full, user_command},
    },
};
use quorate_types::Route;
use std::io::Write;

/// The index after which the log of the new group starts.
const INDEX: u64 = 1_000;

fn command(number: u64) -> Command {
    let route = number.is_multiple_of(2).then(|| Route::to("route"));
    keyed(&number.to_string(), "emit a 9").with_route(route)
}

/// Returns a replica with four pages of two events and eight keys, half of them with a routing key. Earlier
/// ones have expired. Its consumer is in the middle of a page.
fn source() -> Host {
    let mut host = host_with(ON_DISK);
    host.apply_at(5, keyed("expired", "emit expired 1"));
    for page in 0..4 {
        host.append(EntryBody::commands(2 * RETENTION_MS + page, [2 * page, 2 * page + 1].map(command)));
    }
    let third = host.events_after(host.events().oldest()).unwrap()[2].cursor;
    for change in [ConsumerChange::Create { from_oldest: true }, ConsumerChange::Acknowledge(third)] {
        host.apply_at(5, Command::Consumer(ConsumerCommand { name: "mail".parse().unwrap(), change }));
    }
    host.apply(&["add 0xffffffffff 7"]);
    host
}

/// Like [`source`], with three keys that fill the share of the user `ada`, and one key of `bob`.
fn source_with_shares() -> Host {
    let mut host = source();
    assert_eq!(host.set_limits(&[("idempotency_keys_max", 9)]), None);
    for (key, name) in (0..).zip(["ada", "ada", "ada", "bob"]) {
        host.apply_at(5, user_command(name, key, "add a 1"));
    }
    host
}

fn import(source: &Host, exported: Bytes, pairs: &Pairs) -> Result<Tables, HostFault> {
    let tables = Tables::import(exported, INDEX, source.replica.limits())?;
    frame(&tables, source.replica.limits(), &plain(pairs), usize::MAX).map(|_| tables)
}

/// Opens a new group from the tables `copy` and plain pairs.
fn open_copy(source: &Host, copy: &Tables, plain: &[u8]) -> Host {
    let limits = source.replica.limits();
    let tables = Tables::import(copy.export(true), INDEX, limits).unwrap();
    let stream = frame(&tables, limits, plain, usize::MAX).unwrap();
    let header = source.replica.current_state().unwrap().unwrap().header().clone();
    let point = AppliedPoint { index: INDEX, tables, ..header.point };
    let disk = MemoryDisk::default();
    let mut writer = disk.snapshots.begin(&SnapshotHeader { point, ..header }).unwrap();
    writer.write_all(&stream).unwrap();
    writer.finish().unwrap();
    disk.history.compact_through(INDEX);
    Host::open_with_disk(MachineKind::Store, disk).unwrap()
}

#[test]
fn real_state_is_accepted_in_any_chunks_and_its_copy_continues() {
    let source = source();
    let (tables, pairs) = (tables(&source), plain(&source.disk.state.pairs()));
    // The plugin's limits on keys and values do not apply to the host's pairs.
    let limits = GroupLimits { key_bytes_max: 7, value_bytes_max: 1, ..GroupLimits::default() };
    let whole = frame(tables, &limits, &pairs, usize::MAX).unwrap();
    for chunk_bytes in 1..40 {
        assert_eq!(frame(tables, &limits, &pairs, chunk_bytes).unwrap(), whole);
    }
    let error = frame(tables, &GroupLimits { key_bytes_max: 6, ..limits }, &pairs, 1).unwrap_err();
    assert!(error.to_string().contains("key_bytes_max"), "{error}");

    let mut copy = open_copy(&source, tables, &pairs);
    let start = source.events().oldest();
    assert_eq!(copy.events_after(start), source.events_after(start));
    assert!(copy.events().consumers().eq(source.events().consumers()));
    assert!((0..8).all(|number| copy.apply_at(5, command(number)).duplicate_of.is_some()));
    copy.apply_at(4 * RETENTION_MS, keyed("new", "emit b 1"));
    assert_eq!((super::tables(&copy).keys.count(), copy.events().count()), (1, 7));
    assert_summary_is_exact(&copy);

    let fork = import(&source, tables.export(false), &source.disk.state.pairs()).unwrap();
    assert_eq!(fork.events.map(|events| (events.count(), events.consumer_count())), Some((8, 0)));
}

#[test]
fn copy_keeps_the_shares_of_users() {
    let source = source_with_shares();
    let mut copy = open_copy(&source, tables(&source), &plain(&source.disk.state.pairs()));
    let refused =
        ["ada", "bob"].map(|name| is_share_full(&copy.apply_at(5, user_command(name, 9, "add a 1")).outcome));
    assert_eq!(refused, [true, false]);
    assert_summary_is_exact(&copy);
}

#[test]
fn missing_extra_and_altered_rows_are_refused() {
    let source = source_with_shares();
    let (exported, real) = (tables(&source).export(true), source.disk.state.pairs());
    let rows = split_pairs(&source).0;
    assert_eq!(rows.len(), 4 + 2 * 12 + 2);
    for (key, value) in &rows {
        let mut next_key = key.to_vec();
        *next_key.last_mut().unwrap() ^= 64;
        let with_value = |value: Vec<u8>| vec![(key.to_vec(), value)];
        let moved = (next_key, value.to_vec());
        let mut altered = value.to_vec();
        // This byte is in the expiry time of a record, a total in an index entry or a share, and the log index of a page.
        altered[1] ^= 64;
        for (forgery, replacements) in [
            ("missing", vec![]),
            ("extra", vec![(key.to_vec(), value.to_vec()), moved.clone()]),
            ("renamed", vec![moved]),
            ("altered", with_value(altered)),
            ("truncated", with_value(value[..value.len() - 1].to_vec())),
            ("with an unknown field", with_value([value, &b"\x78\x01"[..]].concat())),
        ] {
            let mut pairs = real.clone();
            pairs.remove(key);
            pairs.extend(replacements.into_iter().map(|(key, value)| (key.into(), value.into())));
            assert!(import(&source, exported.clone(), &pairs).is_err(), "{forgery}: {key:?}");
        }
    }
    for suffix in [&[][..], &[0], &[RowKind::Consumer as u8], &[RowKind::OnDisk as u8], &[0xff]] {
        let mut pairs = real.clone();
        pairs.insert([HOST_KEY_PREFIX, suffix].concat().into(), Bytes::new());
        let error = import(&source, exported.clone(), &pairs).unwrap_err();
        assert!(error.to_string().contains("unknown row"), "{error}");
    }
}

#[test]
fn summary_of_another_state_is_refused() {
    for command in [keyed("new", "add a 1"), Command::new("emit a 1")] {
        let mut source = source();
        let (earlier, earlier_pairs) = (tables(&source).export(true), source.disk.state.pairs());
        source.apply_at(5, command);
        assert!(import(&source, earlier, &source.disk.state.pairs()).is_err());
        assert!(import(&source, tables(&source).export(true), &earlier_pairs).is_err());
    }
}

#[test]
fn no_altered_summary_changes_a_size_or_keeps_a_key_from_expiring() {
    let source = source();
    let (exported, pairs) = (tables(&source).export(true), source.disk.state.pairs());
    let facts = |tables: &Tables| {
        let events = tables.events.as_ref().map(|events| {
            (
                events.count(),
                events.bytes(),
                events.oldest_ms(),
                events.newest().stamp,
                events.oldest().number,
            )
        });
        let keys_only = Tables { events: None, ..tables.clone() };
        let has_expired = keys_only.has_expired(3 * RETENTION_MS + 1, source.replica.limits());
        (tables.keys.count(), tables.keys.bytes(), tables.stored_bytes(), has_expired, events)
    };
    for (at, bit) in (0..exported.len()).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
        let mut altered = exported.to_vec();
        altered[at] ^= 1 << bit;
        // Some fields are free, such as the name of a consumer.
        if let Ok(imported) = import(&source, altered.into(), &pairs) {
            assert_eq!(facts(&imported), facts(tables(&source)), "bit {bit} of byte {at}");
        }
    }
}

#[test]
fn summary_excludes_other_rows() {
    let (source, mut in_memory) = (source(), host_with(IN_MEMORY));
    in_memory.apply_at(5, keyed("key", "emit a 1"));
    let summary = tables(&source).export(true);
    let events = Tables { keys: tables(&in_memory).keys.emptied(), ..tables(&in_memory).clone() };
    let keys = Tables { events: None, ..tables(&in_memory).clone() };
    for other in [summary.clone(), events.export(true), keys.export(true)] {
        for parts in [[&summary[..], &other[..]], [&other[..], &summary[..]]] {
            assert!(Tables::import(parts.concat().into(), INDEX, source.replica.limits()).is_err());
        }
    }
}

#[test]
fn reserved_key_without_a_summary_is_refused_if_the_limits_need_the_disk() {
    let pairs = plain(&split_pairs(&source()).0);
    let frame = |(_, idempotency_keys_max)| {
        frame(&Tables::default(), &GroupLimits { idempotency_keys_max, ..GroupLimits::default() }, &pairs, 5)
    };
    assert!(frame(IN_MEMORY).is_ok(), "such keys are the plugin's");
    assert!(frame(ON_DISK).unwrap_err().to_string().contains("prefix"));
}

#[test]
fn filter_removes_exactly_the_rows_that_a_copy_omits() {
    let source = source();
    let (all, pairs) = (tables(&source), plain(&source.disk.state.pairs()));
    assert!(RowFilter::new(all, all).is_none());
    for (keeps_events, keeps_keys) in [(false, true), (true, false), (false, false)] {
        let events = all.events.clone().filter(|_| keeps_events);
        let keys = if keeps_keys { all.keys.clone() } else { all.keys.emptied() };
        let tables = Tables { events, keys, ..Tables::default() };
        assert!(frame(&tables, source.replica.limits(), &pairs, usize::MAX).is_err());
        for chunk_bytes in [1, 7, 100, usize::MAX] {
            let mut filter = RowFilter::new(all, &tables).unwrap();
            let kept: Vec<u8> = pairs.chunks(chunk_bytes).flat_map(|chunk| filter.push(chunk)).collect();
            assert_eq!(filter.finish(), "");
            let mut copy = open_copy(&source, &tables, &kept);
            assert_eq!(reply_text(&copy.query("sum")), "8");
            assert_eq!(copy.apply_at(5, command(0)).duplicate_of.is_some(), keeps_keys);
            assert_eq!(copy.events().count() >= 8, keeps_events);
            assert_summary_is_exact(&copy);
        }
    }
}

#[test]
fn filter_passes_on_a_truncated_pair_and_ignores_tables_in_memory() {
    let source = source();
    let (all, pairs) = (tables(&source), plain(&source.disk.state.pairs()));
    let copy = Tables { events: None, ..all.clone() };
    let mut filter = RowFilter::new(all, &copy).unwrap();
    let kept = [filter.push(&pairs[..pairs.len() - 1]), filter.finish()].concat();
    let error = frame(&copy, source.replica.limits(), &kept, usize::MAX).unwrap_err();
    assert!(error.to_string().contains("ends within"), "{error}");

    assert!(RowFilter::new(tables(&host_with(IN_MEMORY)), &Tables::default()).is_none());
}
