//! Makes a driver load its code before any scenario counts attempts.
//!
//! Loading can take a JVM so long that the library presumes the node to be silent. No result here depends on the
//! number of attempts.

use super::{
    ranges::ordered,
    retries::Kind,
    security::{Ca, LOOPBACK},
};
use crate::runner::{Context, Runs::*, Scenario, scenarios};
use quorate_client_conformance::scripted::{Action::*, INDEX, Method, event, started};
use quorate_proto::{reason::*, v1::outcome};
use serde_json::json;

pub(super) fn all() -> Vec<Scenario> {
    scenarios![
        warm_up_requests: PerTransport,
        warm_up_streams: Once,
        warm_up_tls: Once,
    ]
}

async fn warm_up_requests(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(Method::Ranges, [ordered(&[(1, b"")])]);
    for kind in [Kind::Query, Kind::Session, Kind::Keyed] {
        nodes
            .script(kind.method(), [Redirect(1), FailStream(SHUTTING_DOWN), ProxyError, Disconnect, Succeed]);
        kind.send(&client).await.is("reply a");
        kind.send(&client.for_key("k")).await.is("reply a");
    }
    client.call("acknowledge", json!({"name": "mailer", "cursor": "c"})).await.is("ok");
    nodes.script(Method::CreateGroup, [Fail(NAME_TAKEN)]);
    client.call("create-group", json!({"plugin": "acme/orders@1"})).await;
}

async fn warm_up_streams(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(Method::Watch, [Fail(SHUTTING_DOWN), Stream(vec![started("s"), event(INDEX + 1, "a")])]);
    nodes.script(Method::LiveQuery, [Answers(vec![outcome::Result::Reply("a".into())], None)]);
    let (follower, live) = (client.follow("get", json!({})).await, client.live("get").await);
    follower.yields(&["snapshot", "event a"]).await;
    live.yields(&["reply a"]).await;
    tokio::join!(follower.stop(), live.stop());
}

async fn warm_up_tls(context: &Context) {
    let ca = Ca::new();
    ca.certify(context, 0, LOOPBACK);
    ca.client(context, 0).await.query("a").await.is("reply a");
}
