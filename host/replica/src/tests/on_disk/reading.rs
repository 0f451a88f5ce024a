//! Tests of reading events on disk while the replica applies further entries.

use super::*;
use crate::{
    in_memory::MemoryStore,
    ports::StateStore,
    tables::{EventStream, StreamError},
};
use quorate_types::Cursor;

/// Emits the event `PREFIX-N` at `start_ms + N`, each in its own page.
fn emit(host: &mut Host, prefix: &str, start_ms: u64, count: u64) {
    for number in 1..=count {
        host.apply_at(start_ms + number, Command::new(format!("emit {prefix}-{number} 1")));
    }
}

fn read(stream: &EventStream, cursor: Cursor, state: &dyn StateStore) -> Result<Vec<String>, StreamError> {
    stream.after(cursor, state)?.map(|event| Ok(event?.topic)).collect()
}

#[test]
fn only_the_newest_events_are_read_without_the_store() {
    let mut host = host_with(ON_DISK);
    emit(&mut host, "a", 10, 200);
    let (stream, empty) = (host.events(), MemoryStore::default());
    let events = host.events_after(stream.oldest()).unwrap();
    assert!(events.iter().map(|event| event.topic.clone()).eq((1..=200).map(|number| format!("a-{number}"))));
    for event in &events {
        assert_eq!(read(&stream, event.cursor, &empty).is_ok(), stream.is_in_memory(event.cursor));
        assert_eq!(host.cursor_at(event.position.index), Ok(event.cursor));
    }
    let in_memory = events.iter().filter(|event| stream.is_in_memory(event.cursor)).count();
    assert!((2..5).contains(&in_memory), "{in_memory}");
}

#[test]
fn reader_of_an_earlier_point_gets_its_events_unless_they_were_removed() {
    let mut host = host_with(ON_DISK);
    emit(&mut host, "a", 10, 20);
    host.restart();
    let (old, store) = (host.events(), host.disk.state.clone());
    let events = host.events_after(old.oldest()).unwrap();
    let mut started = old.after(old.oldest(), &store).unwrap();
    assert_eq!(started.next().unwrap().unwrap(), events[0]);

    emit(&mut host, "b", RETENTION_MS + 10, 18);
    assert_eq!(host.events().oldest(), events[16].cursor);
    assert!(matches!(started.next(), Some(Err(StreamError::Outdated))) && started.next().is_none());
    assert!(matches!(read(&old, old.oldest(), &store), Err(StreamError::Outdated)));
    assert!(matches!(old.check(events[3].cursor, &store), Err(StreamError::Outdated)));
    assert!(matches!(old.at_index(events[3].position.index, &store), Err(StreamError::Outdated)));
    assert_eq!(read(&old, events[17].cursor, &store).unwrap(), ["a-19", "a-20"]);
}

#[test]
fn reader_never_gets_the_events_of_a_later_stream_with_the_same_numbers() {
    let mut host = host_with(ON_DISK);
    emit(&mut host, "a", 10, 5);
    host.restart();
    let old = host.events();
    assert_eq!(host.set_limits(&[("event_retention_ms", 0)]), None);
    assert_eq!(split_pairs(&host).0, Pairs::new());
    assert_eq!(host.set_limits(&[("event_retention_ms", RETENTION_MS)]), None);
    emit(&mut host, "b", 20, 5);
    assert!(matches!(read(&old, old.oldest(), host.replica.state()), Err(StreamError::Outdated)));
}
