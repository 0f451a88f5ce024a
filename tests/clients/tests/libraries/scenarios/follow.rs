//! `follow`: a query's answer, and then every later event.

use super::watches::{after, all_watches_end, starts};
use crate::runner::{Context, Runs::*, Scenario, scenarios};
use quorate_client_conformance::scripted::{
    Action, Action::*, Method, Step::*, event, missed, progress, started,
};
use quorate_proto::{
    reason::*,
    v1::{Consistency, outcome},
};
use serde_json::json;

pub(super) fn all() -> Vec<Scenario> {
    scenarios![
        follow_watches_first_and_drops_events_that_the_snapshot_covers: Once,
        follow_takes_a_new_snapshot_after_a_gap: Once,
        follow_starts_over_if_its_cursor_is_unusable: Once,
        follow_reports_a_failed_query_and_ends_its_watch: Once,
        follow_ends_with_a_permanent_reason: Once,
    ]
}

/// A query result whose payload is its index.
pub(super) fn state(index: u64) -> Action {
    Outcome(outcome::Result::Reply(index.to_string().into()), index)
}

async fn follow_watches_first_and_drops_events_that_the_snapshot_covers(context: &Context) {
    let nodes = &context.nodes;
    let streams = [
        vec![started("s"), event(9, "a"), event(10, "b"), Abort(SHUTTING_DOWN)],
        vec![started("b"), event(10, "c"), progress("p"), event(11, "d"), event(11, "e")],
    ];
    nodes.script(Method::Watch, streams.map(Stream));
    nodes.script(Method::Query, [state(10)]);
    let follower = context.client().await.follow("get", json!({"topics": ["changed"]})).await;
    follower.next().await.is("snapshot 10").has("index", 10);
    follower.yields(&["event d", "event e"]).await;

    assert_eq!(nodes.log()[0].watch.topics, ["changed"], "the first call is the watch");
    assert_eq!(starts(context), [None, after("b")]);
    let query = nodes.last(Method::Query);
    assert_eq!(query.payload, "get");
    assert!(matches!(query.consistency, Consistency::Unspecified | Consistency::Linearizable));
    follower.stop().await;
    all_watches_end(context).await;
}

async fn follow_takes_a_new_snapshot_after_a_gap(context: &Context) {
    // A client may keep the watch or open a new one.
    let streams = [
        vec![started("s"), event(11, "a"), missed(), event(20, "b"), event(21, "c")],
        vec![started("t"), event(20, "b"), event(21, "c")],
    ];
    context.nodes.script(Method::Watch, streams.map(Stream));
    context.nodes.script(Method::Query, [state(10), state(20)]);
    let follower = context.client().await.follow("get", json!({})).await;
    follower.yields(&["snapshot 10", "event a", "snapshot 20", "event c"]).await;
    follower.stop().await;
    all_watches_end(context).await;
}

async fn follow_starts_over_if_its_cursor_is_unusable(context: &Context) {
    let script = [
        Stream(vec![started("s"), event(11, "a"), Abort(EVENTS_GONE)]),
        Stream(vec![started("t"), event(21, "b"), End]),
        Fail(CURSOR_UNKNOWN),
        // Indexes restart in a re-created group.
        Stream(vec![started("u"), event(3, "c"), event(4, "d")]),
    ];
    context.nodes.script(Method::Watch, script);
    context.nodes.script(Method::Query, [state(10), state(20), state(3)]);
    let follower = context.client().await.follow("get", json!({"filter_key": "YQ=="})).await;
    follower.yields(&["snapshot 10", "event a", "snapshot 20", "event b", "snapshot 3", "event d"]).await;
    assert!(context.nodes.calls(Method::Watch).iter().all(|call| call.watch.key == Some("a".into())));
    assert_eq!(starts(context), [None, None, after("b"), None]);
    follower.stop().await;
}

async fn follow_reports_a_failed_query_and_ends_its_watch(context: &Context) {
    context.nodes.script(Method::Query, [Fail(PAUSED), Outcome(outcome::Result::Rejection("no".into()), 1)]);
    let client = context.client().await;
    client.try_follow("get").await.is("error PAUSED");
    all_watches_end(context).await;
    client.try_follow("get").await.is("rejection no");
}

async fn follow_ends_with_a_permanent_reason(context: &Context) {
    context.nodes.script(Method::Watch, [Succeed, Fail(GROUP_NOT_FOUND)]);
    let follower = context.client().await.follow("get", json!({})).await;
    follower.yields(&["snapshot"]).await;
    context.nodes.disconnect();
    follower.yields(&["error GROUP_NOT_FOUND"]).await;
}
