//! Typed plugins in sharded groups.

use super::{
    index_layout::{INDEXES, STATE_KEY, state},
    probe::{Probe, assert_invalid, request, result},
};
use crate::{components::script, resharding::assert_passes};
use bytes::Bytes;
use quorate_replica::{
    Overlay,
    in_memory::group,
    ports::{EmptyView, Outcome},
};
use quorate_script::ScriptRanges;
use quorate_types::{Bounds, Partitioning, Position, RangeState};
use serde_json::json;
use std::{io, sync::Arc};

pub(super) fn moves_rows_and_scheduled_calls(probe: &mut Probe) {
    assert_passes(&probe.subject, &script("probe"));
}

pub(super) fn stores_rows_by_position(probe: &mut Probe) {
    let mut sharded = ScriptRanges::new(&probe.subject, Partitioning::Hashed).unwrap();
    let range = &mut sharded.ranges()[0];
    let fill = request("fill", &json!({"route": "abc", "name": "n", "start": 0, "count": 1, "value": "v"}));
    let plan = request("plan", &json!({"route": "abc", "id": "i", "at": "1970-01-01T00:00:02Z"}));
    range.apply_entry(vec![fill, plan]).unwrap();
    let pairs = range.pairs();
    let position = b"\xba\x78\x16\xbf\x8f\x01\xcf\xeaabc\0\x01";
    assert!(pairs.contains_key(&*[b"\xfe\x01", &position[..], b"\x02i\0\x01"].concat()), "{pairs:?}");
    assert!(pairs.contains_key(&*[b"\xfe\x02", &2000_u64.to_be_bytes()[..], position, b"i\0\x01"].concat()));

    // The index entry moves with its call, and only the dispatcher's time stays behind.
    sharded.split(0, &"a".into(), 1).unwrap();
    assert_eq!(Vec::from_iter(sharded.ranges()[0].pairs().into_keys()), [&b"\xfe\x04"[..]]);
    let mut adopted = sharded.ranges()[1].pairs();
    assert_eq!(adopted.remove(STATE_KEY), Some(state(&[], &INDEXES).into()));
    assert_eq!(adopted, pairs);

    // A migration finds the routing key within the position.
    let (key, row) = pairs.first_key_value().unwrap();
    let mut instance = probe.subject.plugin.start(&group(), &probe.subject.limits).unwrap();
    instance.set_range(&Arc::new(RangeState::new(Partitioning::Hashed, Bounds::all())));
    let (migrated, store) =
        instance.migrate_store(Position::default(), 0, store_with(probe, key, row)).unwrap();
    assert_eq!((migrated, store.get(key).unwrap().unwrap()), (Ok(()), r#"{"value":"v!"}"#.into()));
}

pub(super) fn rejects_misrouted_requests(probe: &mut Probe) {
    let list = |route| request("list", &json!({"route": route}));
    probe.replica.set_routing_key(Some("a".into()));
    result(&probe.replica.query(&list("a")).unwrap());
    assert_invalid(&probe.replica.query(&list("b")).unwrap(), "route");
    assert_invalid(&probe.apply(request("add", &json!({"name": "n", "amount": 1}))), "");

    let mut sharded = ScriptRanges::new(&probe.subject, Partitioning::Ordered).unwrap();
    sharded.split(0, &"b".into(), 1).unwrap();
    for (range, (own, foreign)) in sharded.ranges().iter_mut().zip([("a", "b"), ("b", "a")]) {
        result(&range.query(&list(own)).unwrap());
        result(&range.query(&request("$describe", &json!({}))).unwrap());
        assert_invalid(&range.query(&list(foreign)).unwrap(), "route");
    }
}

pub(super) fn refuses_to_strand_pairs(probe: &mut Probe) {
    let range =
        Arc::new(RangeState::new(Partitioning::Ordered, Bounds { start: "g".into(), end: Some("p".into()) }));
    for key in [&b"untyped"[..], b"\xff", b"\xfe\x01a\0\x01\x01", b"\xfe\x01p\0\x01\x01"] {
        let mut instance = probe.subject.plugin.start(&group(), &probe.subject.limits).unwrap();
        instance.set_range(&range);
        let (call, _) = instance
            .release(Position::default(), b"g", 1, Box::new(io::sink()), store_with(probe, key, b""))
            .unwrap();
        let expected = "the store has untyped keys or rows of other ranges; remove them in a migration";
        assert_eq!(call.outcome, Outcome::Rejection(expected.into()), "{key:?}");
    }
}

fn store_with(probe: &Probe, key: &[u8], value: &[u8]) -> Overlay {
    let mut store = Overlay::new(Arc::new(EmptyView), &probe.subject.limits);
    store.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)).unwrap();
    store
}
