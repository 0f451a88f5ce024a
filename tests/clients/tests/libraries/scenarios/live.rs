//! Live queries.

use crate::{
    runner::{Context, Runs::*, Scenario, scenarios},
    time_scales::SILENCE_MS,
};
use quorate_client_conformance::scripted::{Action::*, Method};
use quorate_proto::{
    reason::*,
    v1::{TrapKind, Trapped, outcome::Result as Outcome},
};
use serde_json::json;

pub(super) fn all() -> Vec<Scenario> {
    scenarios![
        a_live_query_yields_every_kind_of_answer_and_reconnects_without_duplicates: Once,
        a_live_query_leaves_a_silent_node_and_ends_with_its_client: Once,
    ]
}

fn reply(payload: &'static str) -> Outcome {
    Outcome::Reply(payload.into())
}

async fn a_live_query_yields_every_kind_of_answer_and_reconnects_without_duplicates(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client_with(json!({"token": "secret"})).await);
    let rejection = || Outcome::Rejection("a".into());
    let trap = Outcome::Trapped(Trapped { kind: TrapKind::OutOfFuel.into(), message: "trap".to_owned() });
    let script = [
        Quota("user_requests_per_second"),
        Answers(vec![reply("a")], Some(GROUP_NOT_READY)),
        Answers(vec![rejection()], Some(TOKEN_INVALID)),
        Answers(vec![rejection()], Some(TOKEN_INVALID)),
        Answers(vec![rejection(), trap, reply("b")], Some(WRONG_RANGE)),
        Fail(RANGE_MOVING),
        Fail(QUOTA_EXCEEDED),
        Answers(vec![reply("b"), reply("a")], Some(TOKEN_INVALID)),
        Fail(TOKEN_INVALID),
    ];
    nodes.script(Method::LiveQuery, script);
    let live = client.for_key("k").live("get").await;
    live.yields(&["reply a", "rejection a", "trap out_of_fuel", "reply b", "reply a", "error TOKEN_INVALID"])
        .await;
    for call in nodes.calls(Method::LiveQuery) {
        assert!(
            call.payload == "get" && call.route.as_ref().is_some_and(|route| route.key == "k"),
            "{call:?}"
        );
    }
}

async fn a_live_query_leaves_a_silent_node_and_ends_with_its_client(context: &Context) {
    let client = context.client_with(json!({"watch_idle_ms": SILENCE_MS})).await;
    context.nodes.script(Method::LiveQuery, [Answers(vec![reply("a")], None)]);
    let live = client.live("get").await;
    live.yields(&["reply a"]).await;
    // Only a new call gets this answer.
    context.nodes.script(Method::LiveQuery, [Answers(vec![reply("b")], None)]);
    context.start_waiting();
    live.yields(&["reply b"]).await;
    context.close().await;
    live.yields(&["end"]).await;
}
