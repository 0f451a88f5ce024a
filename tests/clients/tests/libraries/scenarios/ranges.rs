//! Routing keys: the cached range map, redirects, and deduplication across ranges.

use super::{
    follow::state, retries::Kind, routing::expire, sessions::submit_concurrently, watches::all_watches_end,
};
use crate::{
    runner::{Context, GROUP, Runs::*, Scenario, scenarios},
    time_scales::EXPIRING_TIMEOUT_MS,
};
use bytes::Bytes;
use quorate_client_conformance::{
    Client,
    scripted::{Action, Action::*, Call, Method, event_of, started},
};
use quorate_proto::{
    reason::*,
    v1::{Bounds, ListRangesResponse, Partitioning, Range, Route, Sharding},
};
use quorate_types::ROUTING_KEY_BYTES_MAX;
use serde_json::json;
use std::collections::BTreeSet;

const KINDS: [Kind; 4] = [Kind::Session, Kind::Keyed, Kind::AtMostOnce, Kind::Query];

pub(super) fn all() -> Vec<Scenario> {
    let mut all = scenarios![
        endless_redirects_between_ranges_back_off_and_end_at_the_deadline: Once,
        every_kind_of_request_carries_its_key_to_the_owning_range: PerTransport,
        ordered_ranges_compare_unsigned_bytes: Once,
        hashed_ranges_compare_the_digest_and_then_the_key: Once,
        callers_share_one_map_and_one_session_per_range: Once,
        redirects_of_a_split_and_a_merge_update_the_range_map: Once,
        a_long_chain_of_redirects_fetches_the_range_map: Once,
        pages_of_ranges_come_from_one_version_of_the_map: Once,
        an_unsharded_group_gets_the_key_until_it_has_ranges: Once,
        a_range_that_was_deleted_before_its_session_opened_is_replaced: Once,
        a_request_that_names_a_range_is_not_redirected: Once,
        a_node_without_ranges_gets_no_key_and_creates_no_group: Once,
        an_invalid_key_or_range_map_sends_nothing: Once,
        follow_compares_indexes_within_the_range_of_its_snapshot: Once,
    ];
    all.extend(retries());
    all
}

/// A page with the ID and the start of each range, followed by a range that owns nothing yet.
fn page(partitioning: Partitioning, starts: &[(u64, &[u8])]) -> ListRangesResponse {
    let range = |id, bounds| Range { name: format!("{GROUP}:{id}"), id, bounds, ..Range::default() };
    let owners = starts.iter().enumerate().map(|(index, (id, start))| {
        let end = starts.get(index + 1).map(|(_, next)| Bytes::copy_from_slice(next));
        range(*id, Some(Bounds { start: Bytes::copy_from_slice(start), end }))
    });
    ListRangesResponse {
        sharding: Some(Sharding { partitioning: partitioning.into(), ..Sharding::default() }),
        ranges: owners.chain([range(99, None)]).collect(),
        ..ListRangesResponse::default()
    }
}

pub(super) fn ordered(starts: &[(u64, &[u8])]) -> Action {
    Ranges(page(Partitioning::Ordered, starts).into())
}

/// The ID of the range that a call addresses, or 0 for the group's own name.
fn range_of(call: &Call) -> u64 {
    call.group.split_once(':').map_or(0, |(_, id)| id.parse().expect("a range ID"))
}

fn visited(context: &Context, method: Method) -> Vec<u64> {
    context.nodes.calls(method).iter().map(range_of).collect()
}

/// The range to which a client sends a query.
async fn owner(context: &Context, client: Client) -> u64 {
    client.query("a").await.is("reply a");
    range_of(&context.nodes.last(Method::Query))
}

/// The cached map names range 1, and a newly fetched one names range 3.
fn retries() -> Vec<Scenario> {
    use Kind::*;
    let (lost, moved, deleted) = (|| Fail(OUTCOME_UNKNOWN), || Moved("m", 2), || Fail(GROUP_NOT_FOUND));
    // Each row has the range and the response of every attempt that a client must make, and the caller's result.
    let table = [
        (
            "moving, then moved",
            &KINDS[..],
            vec![(1, Fail(RANGE_MOVING)), (1, moved()), (2, Succeed)],
            "reply a",
        ),
        ("no bounds", &[Query], vec![(1, MovedTo(format!("{GROUP}:2"))), (2, Succeed)], "reply a"),
        ("no neighbor", &[Session], vec![(1, Fail(WRONG_RANGE)), (3, Succeed)], "reply a"),
        ("a redirect for other keys", &[Query], vec![(1, Moved("y", 2)), (3, Succeed)], "reply a"),
        ("deleted", &KINDS, vec![(1, deleted()), (3, Succeed)], "reply a"),
        ("lost", &[AtMostOnce], vec![(1, lost())], "unknown"),
        ("lost while moving", &[Session], vec![(1, lost()), (1, Fail(RANGE_MOVING)), (1, Repeat)], "reply a"),
        ("lost, moved", &[Session, Keyed], vec![(1, lost()), (1, moved()), (2, Succeed)], "reply a"),
        (
            "lost, moved, refused",
            &[Session],
            vec![(1, lost()), (1, moved()), (2, Fail(PAUSED))],
            "error PAUSED",
        ),
        ("lost, moved, refused", &[Keyed], vec![(1, lost()), (1, moved()), (2, Fail(PAUSED))], "unknown"),
        ("lost, deleted", &[Session], vec![(1, lost()), (1, deleted())], "unknown"),
        ("lost, deleted", &[Keyed], vec![(1, lost()), (1, deleted()), (3, Repeat)], "reply a"),
    ];
    let cases = table.into_iter().flat_map(|(name, kinds, attempts, expected)| {
        kinds.iter().map(move |&kind| {
            let attempts = attempts.clone();
            Scenario::new(&format!("ranges: {name} ({kind:?})"), Once, move |context| {
                let (ranges, actions): (Vec<u64>, Vec<_>) = attempts.iter().cloned().unzip();
                async move {
                    context.nodes.script(Method::Ranges, [ordered(&[(1, b"")]), ordered(&[(3, b"")])]);
                    context.nodes.script(kind.method(), [actions, vec![Succeed]].concat());
                    kind.send(&context.client().await.for_key("x")).await.is(expected);
                    assert_eq!(visited(&context, kind.method()), ranges);
                    for pair in context.nodes.calls(kind.method()).windows(2) {
                        let keeps_ticket = kind != Session || pair[0].group == pair[1].group;
                        assert_eq!(pair[0].ticket == pair[1].ticket, keeps_ticket);
                        assert_eq!((&pair[0].key, &pair[0].route), (&pair[1].key, &pair[1].route));
                    }
                }
            })
        })
    });
    cases.collect()
}

async fn every_kind_of_request_carries_its_key_to_the_owning_range(context: &Context) {
    context.nodes.script(Method::Ranges, [ordered(&[(1, b""), (2, b"m")])]);
    let client = context.client().await;
    for kind in KINDS {
        for (key, before, range) in [(&b""[..], false, 1), (b"\xff\0 &+", false, 2), (b"m", true, 1)] {
            kind.send(&if before { client.before_key(key) } else { client.for_key(key) }).await.is("reply a");
            let call = context.nodes.last(kind.method());
            assert_eq!((range_of(&call), call.route), (range, Some(Route { key: key.into(), before })));
        }
        kind.send(&client).await.is("reply a");
        let call = context.nodes.last(kind.method());
        assert_eq!((range_of(&call), call.route), (0, None));
    }
}

async fn ordered_ranges_compare_unsigned_bytes(context: &Context) {
    context.nodes.script(Method::Ranges, [ordered(&[(7, b""), (3, b"g"), (5, b"g\0"), (4, b"\xfb")])]);
    let client = context.client().await;
    for (key, at, before) in
        [(&b""[..], 7, 4), (b"f\xff", 7, 7), (b"g", 3, 7), (b"g\0", 5, 3), (b"\x80", 5, 5), (b"\xfb", 4, 5)]
    {
        assert_eq!(owner(context, client.for_key(key)).await, at, "at {key:?}");
        assert_eq!(owner(context, client.before_key(key)).await, before, "before {key:?}");
    }
}

async fn hashed_ranges_compare_the_digest_and_then_the_key(context: &Context) {
    // Range 2 owns exactly one position.
    let position = quorate_types::Partitioning::Hashed.position(b"abc");
    let next = [&position[..], b"\0"].concat();
    let map = page(Partitioning::Hashed, &[(1, b""), (2, &position), (3, &next)]);
    context.nodes.script(Method::Ranges, [Ranges(map.into())]);
    let client = context.client().await;
    for (key, range) in [("b", 1), ("abc", 2), ("a", 3), ("", 3)] {
        assert_eq!(owner(context, client.for_key(key)).await, range, "at {key:?}");
    }
    assert_eq!(owner(context, client.before_key("abc")).await, 1);
}

async fn callers_share_one_map_and_one_session_per_range(context: &Context) {
    context.nodes.script(Method::Ranges, [ordered(&[(1, b""), (2, b"m")])]);
    let client = context.client().await;
    let (lower, upper) = (client.for_key("a"), client.for_key("x"));
    tokio::join!(submit_concurrently(&lower, 8), submit_concurrently(&upper, 8));
    context.close().await;
    assert_eq!(visited(context, Method::Ranges), [0]);
    assert!(matches!(visited(context, Method::OpenSession)[..], [1, 2] | [2, 1]));
    // `close` has a short timeout of its own, so it may soon send a request to a second node.
    assert_eq!(BTreeSet::from_iter(visited(context, Method::CloseSession)), [1, 2].into());
}

async fn redirects_of_a_split_and_a_merge_update_the_range_map(context: &Context) {
    context.nodes.script(Method::Ranges, [ordered(&[(1, b""), (2, b"t")])]);
    let client = context.client().await;
    // Range 1 gives two slices to range 3, which then merges into range 2. An emptied range ends at the empty position.
    for (key, end, neighbor, owners) in
        [("p", "m", 3, [1, 1, 3, 2]), ("g", "g", 3, [1, 3, 3, 2]), ("h", "", 2, [1, 2, 2, 2])]
    {
        context.nodes.script(Method::Query, [Moved(end, neighbor), Succeed]);
        assert_eq!(owner(context, client.for_key(key)).await, neighbor);
        for (key, range) in ["a", "g", "s", "t"].into_iter().zip(owners) {
            assert_eq!(
                owner(context, client.for_key(key)).await,
                range,
                "at {key} after a redirect at {end:?}"
            );
        }
    }
    assert_eq!(visited(context, Method::Ranges), [0]);
}

async fn a_long_chain_of_redirects_fetches_the_range_map(context: &Context) {
    context.nodes.script(Method::Ranges, [ordered(&[(1, b"")]), ordered(&[(50, b"")])]);
    context
        .nodes
        .on(Method::Query, |call| if range_of(call) < 50 { Moved("m", range_of(call) + 1) } else { Succeed });
    context.client().await.for_key("x").query("a").await.is("reply a");
    assert_eq!(visited(context, Method::Query), [1, 2, 3, 50]);
}

async fn endless_redirects_between_ranges_back_off_and_end_at_the_deadline(context: &Context) {
    context.nodes.script(Method::Ranges, [ordered(&[(1, b"")])]);
    context.nodes.on(Method::Submit, |call| Moved("m", 3 - range_of(call)));
    let response = expire(context, &context.client().await.for_key("x")).await;
    // The deadline may pass during an attempt.
    assert!(matches!(response.result(), "error" | "unknown"), "{response}");
    assert!(visited(context, Method::Submit).len() as u64 <= EXPIRING_TIMEOUT_MS / 10);
}

async fn pages_of_ranges_come_from_one_version_of_the_map(context: &Context) {
    let pages = [(1, "", 1, "old"), (2, "m", 2, ""), (3, "", 2, "new"), (4, "m", 2, "")];
    let pages = pages.map(|(id, start, map_version, next)| {
        let page = page(Partitioning::Ordered, &[(id, start.as_bytes())]);
        Ranges(ListRangesResponse { map_version, next_page_token: next.to_owned(), ..page }.into())
    });
    context.nodes.script(Method::Ranges, pages);
    let client = context.client().await;
    assert_eq!(owner(context, client.for_key("a")).await, 3);
    assert_eq!(owner(context, client.for_key("x")).await, 4);
    let tokens: Vec<_> = context.nodes.calls(Method::Ranges).into_iter().map(|call| call.payload).collect();
    assert_eq!(tokens, ["", "old", "", "new"]);
}

async fn an_unsharded_group_gets_the_key_until_it_has_ranges(context: &Context) {
    for refusal in [Moved("m", 9), Fail(KEY_REQUIRED), Fail(RANGE_REQUIRED)] {
        context.nodes.script(Method::Ranges, [Succeed, ordered(&[(1, b""), (2, b"m")])]);
        context.nodes.script(Method::Submit, [refusal, Succeed]);
        context.client().await.for_key("x").submit("a").await.is("reply a");
    }
    assert_eq!(visited(context, Method::Submit), [0, 2].repeat(3));
    assert!(context.nodes.calls(Method::Submit).iter().all(|call| call.route.is_some()));
}

async fn a_range_that_was_deleted_before_its_session_opened_is_replaced(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await.for_key("x"));
    nodes.script(Method::Ranges, [ordered(&[(1, b"")]), ordered(&[(2, b"")])]);
    nodes.on(Method::OpenSession, |call| if range_of(call) == 1 { Fail(GROUP_NOT_FOUND) } else { Succeed });
    submit_concurrently(&client, 4).await;
    assert_eq!(visited(context, Method::Submit), [2; 4]);

    // If the whole group is gone, the call ends at once.
    nodes.script(Method::Ranges, [Fail(GROUP_NOT_FOUND), Succeed]);
    nodes.script(Method::Submit, [Fail(GROUP_NOT_FOUND), Succeed]);
    client.submit("a").await.is("error GROUP_NOT_FOUND");
}

async fn a_request_that_names_a_range_is_not_redirected(context: &Context) {
    context.nodes.script(Method::Submit, [Moved("m", 2), Succeed]);
    let range = context.client().await.group(&format!("{GROUP}:1"));
    range.for_key("x").submit("a").await.is("error WRONG_RANGE");
    assert!(context.nodes.calls(Method::Ranges).is_empty());
}

async fn a_node_without_ranges_gets_no_key_and_creates_no_group(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.set_key_support(false);
    for kind in KINDS {
        kind.send(&client.for_key("x")).await.is("error NOT_FINALIZED");
    }
    client.call("create-group", json!({"plugin": "acme/kv@1", "hashed": 2})).await.is("error NOT_FINALIZED");
    assert!(nodes.log().is_empty());

    nodes.set_key_support(true);
    client.for_key("x").submit("a").await.is("reply a");
}

async fn an_invalid_key_or_range_map_sends_nothing(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    client.for_key(vec![b'k'; ROUTING_KEY_BYTES_MAX + 1]).submit("a").await.is("error INVALID_ARGUMENT");
    let longest = client.for_key(vec![b'k'; ROUTING_KEY_BYTES_MAX]);
    for map in
        [ordered(&[]), ordered(&[(1, b"a")]), Ranges(page(Partitioning::Unspecified, &[(1, b"")]).into())]
    {
        nodes.script(Method::Ranges, [map, Succeed]);
        longest.submit("a").await.is("error INTERNAL");
    }
    assert!(nodes.calls(Method::Submit).is_empty());
    longest.submit("a").await.is("reply a");
}

async fn follow_compares_indexes_within_the_range_of_its_snapshot(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await.for_key("x"));
    nodes.script(Method::Ranges, [ordered(&[(1, b"")])]);
    client.submit("loads the map").await.is("reply");
    // The key moves after the first watch has started, so the snapshot already reflects that watch's event.
    let streams = [
        vec![started("s"), event_of(Some(1), 70, "moved")],
        vec![
            started("t"),
            event_of(Some(2), 10, "covered"),
            event_of(Some(3), 4, "a"),
            event_of(Some(2), 11, "b"),
        ],
    ];
    nodes.script(Method::Watch, streams.map(Stream));
    nodes.script(Method::Query, [Moved("m", 2), state(10)]);
    let follower = client.follow("get", json!({})).await;
    follower.yields(&["snapshot 10", "event a", "event b"]).await;
    assert_eq!(visited(context, Method::Watch), [0, 0]);
    follower.stop().await;
    all_watches_end(context).await;
}
