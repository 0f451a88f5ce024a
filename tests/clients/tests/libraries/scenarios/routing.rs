//! Leader discovery, failover, backoff and deadlines.

use super::retries::Kind;
use crate::{
    runner::{Context, GROUP, Runs::*, Scenario, scenarios},
    time_scales::{EXPIRING_TIMEOUT_MS, LATENESS_MAX, SHORT_TIMEOUT_MS, SILENCE_MS, SLOW},
};
use quorate_client_conformance::{
    Client, Response,
    scripted::{Action::*, Call, Method},
};
use quorate_proto::reason::*;
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::{net::TcpSocket, time::sleep};

pub(super) fn all() -> Vec<Scenario> {
    let mut all = scenarios![
        attempts_share_one_deadline_and_stop_at_it: PerTransport,
        slow_requests_succeed_on_a_healthy_node: PerTransport,
        a_node_that_is_frozen_from_the_start_is_skipped: Once,
        a_frozen_node_makes_an_at_most_once_command_unknown: PerTransport,
        a_timeout_is_an_unknown_outcome_for_a_command_and_an_error_for_a_query: PerTransport,
        every_sent_command_is_unknown_at_its_deadline: PerTransport,
        a_deadline_after_a_refusal_is_an_error: PerTransport,
        the_retry_delay_of_a_node_is_honored: PerTransport,
        a_refused_connection_is_not_ambiguous: PerTransport,
        without_a_known_leader_every_node_is_tried: PerTransport,
        a_leader_is_followed_and_remembered_for_each_group: With("grpc"),
        redirect_loops_cause_backoff: Once,
    ];
    for kind in [Kind::Session, Kind::Keyed, Kind::Query] {
        let name = format!("requests_fail_over_from_a_frozen_node ({kind:?})");
        all.push(Scenario::new(&name, PerTransport, move |context| async move {
            requests_fail_over_from_a_frozen_node(&context, kind).await;
        }));
    }
    all
}

fn interval(first: &Call, second: &Call) -> Duration {
    second.received.expect("a recorded call") - first.received.expect("a recorded call")
}

/// Submits a command that reaches a node and then expires. Other scenarios run in the meantime.
pub(super) async fn expire(context: &Context, client: &Client) -> Response {
    context.start_waiting();
    let latest = Instant::now() + Duration::from_millis(EXPIRING_TIMEOUT_MS) + LATENESS_MAX;
    let response = client.submit_with("expire", json!({"timeout_ms": EXPIRING_TIMEOUT_MS})).await;
    assert!(Instant::now() < latest, "the timeout was ignored: {response}");
    let attempts = context.nodes.calls(Method::Submit);
    assert!(attempts.iter().any(|call| call.payload == "expire"), "no attempt arrived: {response}");
    response
}

async fn slow_requests_succeed_on_a_healthy_node(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(Method::Query, [Delay(SLOW)]);
    // A retry with a ticket completes together with the first attempt.
    let mut first = None;
    nodes.on(Method::Submit, move |call| match call.ticket {
        Some(_) => Delay(SLOW.saturating_sub(first.get_or_insert_with(Instant::now).elapsed())),
        None => Delay(SLOW),
    });
    context.start_waiting();
    let requests = [Kind::Session, Kind::AtMostOnce, Kind::Query].map(|kind| kind.send(&client));
    for response in futures::future::join_all(requests).await {
        response.is("reply a");
    }
    assert_eq!(nodes.calls(Method::Submit).iter().filter(|call| call.ticket.is_none()).count(), 1);
}

async fn requests_fail_over_from_a_frozen_node(context: &Context, kind: Kind) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(kind.method(), [Freeze, Succeed]);
    context.start_waiting();
    kind.send(&client).await.is("reply a");
    let attempts = nodes.calls(kind.method());
    assert_eq!(attempts[0].ticket, attempts[1].ticket);
    let failover = interval(&attempts[0], &attempts[1]);
    let failover_max = Duration::from_millis(SILENCE_MS) + LATENESS_MAX;
    assert!(failover < failover_max, "the client stayed with a frozen node for {failover:?}");
    // This command cannot be retried, so it succeeds only if the client now avoids the frozen node.
    Kind::AtMostOnce.send(&client).await.is("reply a");
}

async fn a_node_that_is_frozen_from_the_start_is_skipped(context: &Context) {
    context.nodes.freeze(0);
    let (writer, watcher) = (context.client().await, context.client().await);
    context.start_waiting();
    let (response, watch) = tokio::join!(writer.submit("a"), watcher.watch(json!({})));
    response.is("reply a");
    watch.stop().await;
}

async fn a_frozen_node_makes_an_at_most_once_command_unknown(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    client.query("connect").await.is("reply");
    nodes.script(Method::Submit, [Freeze, Succeed]);
    context.start_waiting();
    client.submit_with("a", json!({"session": false, "timeout_ms": EXPIRING_TIMEOUT_MS})).await.is("unknown");
    assert_eq!(nodes.calls(Method::Submit).len(), 1);
    Kind::AtMostOnce.send(&client).await.is("reply a");
}

async fn a_timeout_is_an_unknown_outcome_for_a_command_and_an_error_for_a_query(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(Method::Submit, [Ignore]);
    nodes.script(Method::Query, [Ignore]);
    expire(context, &client).await.is("unknown");
    client.query_with("a", json!({"timeout_ms": SHORT_TIMEOUT_MS})).await.is("error");
}

/// At the deadline, the library's timer races with the transport's. Many commands make both orders likely.
async fn every_sent_command_is_unknown_at_its_deadline(context: &Context) {
    const COMMANDS: usize = 64;
    let (nodes, client) = (&context.nodes, context.client().await);
    client.query("connect").await.is("reply");
    nodes.script(Method::Submit, [Ignore]);
    let options = json!({"session": false, "timeout_ms": EXPIRING_TIMEOUT_MS});
    let commands = futures::future::join_all((0..COMMANDS).map(|_| client.submit_with("a", options.clone())));
    let arrival = async {
        nodes.received(Method::Submit, COMMANDS).await;
        context.start_waiting();
    };
    for response in tokio::join!(commands, arrival).0 {
        response.is("unknown");
    }
    assert_eq!(nodes.calls(Method::Submit).len(), COMMANDS);
}

async fn attempts_share_one_deadline_and_stop_at_it(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(Method::Submit, [Fail(OUTCOME_UNKNOWN)]);
    expire(context, &client).await.is("unknown");
    let timeout = Duration::from_millis(EXPIRING_TIMEOUT_MS);
    let attempts = nodes.calls(Method::Submit);
    for attempt in &attempts {
        // gRPC libraries round timeouts up.
        assert!(attempt.timeout.is_some_and(|sent| sent <= timeout * 11 / 10), "timeout of {attempt:?}");
    }
    // One attempt may still be in transit.
    sleep(SLOW).await;
    assert!(nodes.calls(Method::Submit).len() <= attempts.len() + 1, "attempts after the deadline");
}

async fn a_deadline_after_a_refusal_is_an_error(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    client.submit("connect").await.is("reply");
    nodes.script(Method::Submit, [Throttle(Duration::from_secs(3_600))]);
    context.start_waiting();
    client.submit_with("a", json!({"timeout_ms": EXPIRING_TIMEOUT_MS})).await.is("error OVERLOADED");
    assert_eq!(nodes.last(Method::Submit).attempt, 0);
}

async fn the_retry_delay_of_a_node_is_honored(context: &Context) {
    let delay = Duration::from_millis(500);
    context.nodes.script(Method::Submit, [Throttle(delay), Succeed]);
    context.start_waiting();
    context.client().await.submit("a").await.is("reply a");
    let attempts = context.nodes.calls(Method::Submit);
    let waited = interval(&attempts[0], &attempts[1]);
    assert!(waited >= delay / 2, "the retry came after {waited:?}");
}

async fn a_refused_connection_is_not_ambiguous(context: &Context) {
    // A socket that is bound but does not listen reserves a port that refuses connections.
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
    let down = socket.local_addr().expect("a bound socket").to_string();

    let client = context.client_with(json!({"addresses": [down, context.nodes.addresses()[0]]})).await;
    Kind::AtMostOnce.send(&client).await.is("reply a");

    let client = context.client_with(json!({"addresses": [down], "timeout_ms": EXPIRING_TIMEOUT_MS})).await;
    context.start_waiting();
    let requests = [Kind::Session, Kind::Keyed, Kind::AtMostOnce, Kind::Query].map(|kind| kind.send(&client));
    for response in futures::future::join_all(requests).await {
        response.is("error UNREACHABLE");
    }
    context.close().await;
}

async fn without_a_known_leader_every_node_is_tried(context: &Context) {
    let client = context.client().await;
    for leader in [2, 1, 0] {
        context
            .nodes
            .on(Method::Submit, move |call| if call.node == leader { Succeed } else { Fail(NOT_LEADER) });
        client.submit("a").await.is("reply a");
    }
}

async fn a_leader_is_followed_and_remembered_for_each_group(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client_of(0).await);
    nodes.on(Method::Submit, |call| {
        let leader = if call.group == GROUP { 1 } else { 2 };
        if call.node == leader { Succeed } else { Redirect(leader) }
    });
    for command in ["first", "second"] {
        client.submit(command).await.is("reply");
        client.group("acme/other").submit(command).await.is("reply");
    }
    let calls = nodes.calls(Method::Submit);
    let route: Vec<_> = calls.iter().filter(|call| call.payload == "second").map(|call| call.node).collect();
    assert_eq!(route, [1, 2]);
}

async fn redirect_loops_cause_backoff(context: &Context) {
    const ATTEMPTS_PER_SECOND_MAX: usize = 150;
    let mut first = None;
    context.nodes.on(Method::Submit, move |call| {
        let is_elected = first.get_or_insert_with(Instant::now).elapsed() > Duration::from_secs(1);
        if is_elected { Succeed } else { Redirect(usize::from(call.node == 0)) }
    });
    context.start_waiting();
    context.client().await.submit("a").await.is("reply a");
    let attempts = context.nodes.calls(Method::Submit).len();
    assert!(attempts <= ATTEMPTS_PER_SECOND_MAX, "{attempts} attempts in one second");
}
