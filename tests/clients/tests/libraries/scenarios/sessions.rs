//! Scenarios for the lifecycle of sessions, and for their sequence numbers.

use super::routing::expire;
use crate::{
    runner::{Context, GROUP, Runs::*, Scenario, scenarios},
    time_scales::SHORT_TIMEOUT_MS,
};
use futures::future::join_all;
use quorate_client_conformance::{
    CALL_TIMEOUT, Client,
    scripted::{Action::*, Call, Method, SESSION_TERM},
};
use quorate_proto::reason::*;
use serde_json::json;
use std::{collections::BTreeSet, time::Instant};
use tokio_util::sync::CancellationToken;

const CALLERS: u64 = 16;

pub(super) fn all() -> Vec<Scenario> {
    scenarios![
        close_is_bounded_if_the_nodes_do_not_respond: Once,
        a_command_that_pins_a_full_reply_cache_takes_a_new_sequence_number: Once,
        an_ambiguous_command_keeps_its_sequence_number: Once,
        concurrent_callers_share_one_session: PerTransport,
        each_group_has_a_session_that_close_ends: Once,
        a_full_window_blocks_until_the_oldest_command_completes: PerTransport,
        failed_and_expired_commands_release_their_slots: PerTransport,
        a_cancelled_command_releases_its_slot: With("cancel"),
        an_expired_session_is_replaced_once_for_all_callers: PerTransport,
        a_late_expiry_does_not_discard_the_new_session: PerTransport,
        a_refusal_does_not_prevent_moving_to_a_new_session: Once,
        a_lost_session_is_opened_again: Once,
        a_failure_to_open_a_session_is_never_unknown: Once,
        close_completes_a_command_in_flight_as_unknown: PerTransport,
    ]
}

fn session(call: &Call) -> u64 {
    call.ticket().session.expect("a ticket has a session").number
}

/// Submits distinct commands concurrently, and checks that each caller gets its own reply.
pub(super) async fn submit_concurrently(client: &Client, callers: u64) {
    let submit =
        |caller: u64| async move { client.submit(caller.to_string()).await.is(&format!("reply {caller}")) };
    join_all((0..callers).map(submit)).await;
}

/// Asserts that the next command acknowledges all earlier ones.
async fn assert_nothing_is_open(context: &Context, client: &Client) {
    context.nodes.script(Method::Submit, [Succeed]);
    client.submit("last").await.is("reply last");
    let calls = context.nodes.calls(Method::Submit);
    let (last, earlier): (Vec<_>, Vec<_>) = calls.iter().partition(|call| call.payload == "last");
    let ticket = last[0].ticket();
    assert_eq!(ticket.answered_below, ticket.sequence, "a sequence number has leaked");
    assert!(
        earlier.iter().all(|call| call.ticket().sequence < ticket.sequence),
        "a sequence number was reused"
    );
}

async fn concurrent_callers_share_one_session(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    submit_concurrently(&client, CALLERS).await;
    assert_eq!(nodes.calls(Method::OpenSession).len(), 1);
    let sequences: BTreeSet<_> =
        nodes.calls(Method::Submit).iter().map(|call| call.ticket().sequence).collect();
    assert_eq!(sequences, (1..=CALLERS).collect());
    assert_nothing_is_open(context, &client).await;
}

async fn each_group_has_a_session_that_close_ends(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    for group in [GROUP, "acme/other", GROUP] {
        client.group(group).submit("a").await.is("reply a");
    }
    context.close().await;
    for method in [Method::Submit, Method::CloseSession] {
        let calls = nodes.calls(method);
        let sessions = calls.iter().map(|call| {
            let id = call.session.or_else(|| call.ticket().session).expect("a session ID");
            (call.group.as_str(), id.term, id.number)
        });
        let expected = BTreeSet::from([(GROUP, SESSION_TERM, 1), ("acme/other", SESSION_TERM, 2)]);
        assert_eq!(sessions.collect::<BTreeSet<_>>(), expected, "the sessions in {method:?}");
    }
}

async fn close_is_bounded_if_the_nodes_do_not_respond(context: &Context) {
    context.nodes.script(Method::CloseSession, [Ignore]);
    context.client().await.submit("a").await.is("reply a");
    context.start_waiting();
    let start = Instant::now();
    context.close().await;
    assert!(start.elapsed() < CALL_TIMEOUT / 2, "close took {:?}", start.elapsed());
}

async fn close_completes_a_command_in_flight_as_unknown(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(Method::Submit, [Ignore, Fail(SESSION_EXPIRED)]);
    let close = async {
        nodes.received(Method::Submit, 1).await;
        context.close().await;
        nodes.disconnect();
    };
    tokio::join!(client.submit("a"), close).0.is("unknown");
}

async fn a_full_window_blocks_until_the_oldest_command_completes(context: &Context) {
    const WINDOW: u64 = 4;
    let (nodes, client) = (&context.nodes, context.client().await);
    let release = CancellationToken::new();
    let hold = Hold(release.clone());
    nodes.set_window(WINDOW);
    nodes.on(Method::Submit, move |call| if call.payload == "oldest" { hold.clone() } else { Succeed });
    let others = async {
        nodes.received(Method::Submit, 1).await;
        submit_concurrently(&client, WINDOW - 1).await;
        let overflow = async {
            context.start_waiting();
            // This command is never sent, so its outcome is known.
            client.submit_with("late", json!({"timeout_ms": SHORT_TIMEOUT_MS})).await.is("error");
            for ticket in nodes.calls(Method::Submit).iter().map(Call::ticket) {
                assert!(ticket.answered_below == 1 && ticket.sequence <= WINDOW, "{ticket:?}");
            }
            release.cancel();
        };
        tokio::join!(submit_concurrently(&client, CALLERS), overflow);
    };
    tokio::join!(client.submit("oldest"), others).0.is("reply oldest");
    for ticket in nodes.calls(Method::Submit).iter().map(Call::ticket) {
        assert!(
            (ticket.answered_below..ticket.answered_below + WINDOW).contains(&ticket.sequence),
            "{ticket:?}"
        );
    }
    assert_nothing_is_open(context, &client).await;
}

/// Later replies can fill the session's reply cache, which cannot shrink while the oldest command keeps its
/// sequence number.
async fn a_command_that_pins_a_full_reply_cache_takes_a_new_sequence_number(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.on(Method::Submit, |call| {
        let is_blocked = call.payload == "oldest" && call.ticket().answered_below == 1;
        if is_blocked { Fail(SESSION_WINDOW_FULL) } else { Succeed }
    });
    let later = async {
        nodes.received(Method::Submit, 1).await;
        client.submit("later").await.is("reply later");
    };
    tokio::join!(client.submit("oldest"), later).0.is("reply oldest");
    assert_nothing_is_open(context, &client).await;
}

async fn an_ambiguous_command_keeps_its_sequence_number(context: &Context) {
    let script = [vec![Fail(OUTCOME_UNKNOWN)], vec![Fail(SESSION_WINDOW_FULL); 5], vec![Repeat]];
    context.nodes.script(Method::Submit, script.concat());
    context.client().await.submit("a").await.is("reply a");
    assert!(
        context
            .nodes
            .calls(Method::Submit)
            .iter()
            .all(|call| (session(call), call.ticket().sequence) == (1, 1))
    );
}

async fn failed_and_expired_commands_release_their_slots(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.set_window(1);
    nodes.script(Method::Submit, [Fail(PAUSED), Ignore]);
    client.submit("a").await.is("error PAUSED");
    expire(context, &client).await.is("unknown");
    assert_nothing_is_open(context, &client).await;
}

async fn a_cancelled_command_releases_its_slot(context: &Context) {
    let (nodes, client, id) = (&context.nodes, context.client().await, context.driver.new_id());
    nodes.set_window(1);
    nodes.script(Method::Submit, [Ignore]);
    let cancel = async {
        nodes.received(Method::Submit, 1).await;
        context.driver.request(json!({"op": "cancel", "target": id})).await.is("ok");
    };
    // The timeout is so long that only the cancellation can release the command's slot in the session's
    // window.
    let (response, ()) =
        tokio::join!(client.submit_with("a", json!({"id": id, "timeout_ms": 600_000})), cancel);
    assert!(matches!(response.result(), "cancelled" | "unknown"), "{response}");
    assert_nothing_is_open(context, &client).await;
}

async fn an_expired_session_is_replaced_once_for_all_callers(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    // Some callers are still waiting for the old session's window when it expires.
    nodes.set_window(CALLERS / 4);
    client.submit("a").await.is("reply a");
    nodes.on(Method::Submit, |call| if session(call) == 1 { Fail(SESSION_EXPIRED) } else { Succeed });
    submit_concurrently(&client, CALLERS).await;
    assert_eq!(nodes.calls(Method::OpenSession).len(), 2);
    let calls = nodes.calls(Method::Submit);
    let moved = calls.iter().filter(|call| session(call) == 2).map(|call| call.ticket().sequence);
    assert_eq!(moved.collect::<BTreeSet<_>>(), (1..=CALLERS).collect());
}

/// One command learns that its session has expired only after another has replaced the session.
async fn a_late_expiry_does_not_discard_the_new_session(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    let mut is_replaced = false;
    nodes.on(Method::Submit, move |call| {
        is_replaced |= session(call) > 1;
        match session(call) {
            1 if call.payload == "late" && !is_replaced => Fail(OVERLOADED),
            1 => Fail(SESSION_EXPIRED),
            _ => Succeed,
        }
    });
    let replace = async {
        nodes.received(Method::Submit, 1).await;
        client.submit("early").await.is("reply early");
    };
    tokio::join!(client.submit("late"), replace).0.is("reply late");
    assert_eq!(nodes.calls(Method::OpenSession).len(), 2, "opened sessions");
}

async fn a_refusal_does_not_prevent_moving_to_a_new_session(context: &Context) {
    context.nodes.script(Method::Submit, [Fail(NOT_LEADER), Fail(SESSION_EXPIRED), Succeed]);
    context.client().await.submit("a").await.is("reply a");
    assert_eq!(context.nodes.calls(Method::Submit).iter().map(session).collect::<Vec<_>>(), [1, 1, 2]);
}

async fn a_lost_session_is_opened_again(context: &Context) {
    context.nodes.script(Method::OpenSession, [Disconnect, Fail(OUTCOME_UNKNOWN), Succeed]);
    // The lost responses do not concern the command, so its error is not turned into an unknown outcome.
    context.nodes.script(Method::Submit, [Fail(PAUSED)]);
    context.client().await.submit("a").await.is("error PAUSED");
}

async fn a_failure_to_open_a_session_is_never_unknown(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(Method::OpenSession, [Disconnect, Fail(SESSIONS_FULL)]);
    client.submit("a").await.is("error SESSIONS_FULL");
    nodes.script(Method::OpenSession, [Fail(OUTCOME_UNKNOWN)]);
    context.start_waiting();
    let error = client.submit_with("a", json!({"timeout_ms": SHORT_TIMEOUT_MS})).await.is("error");
    assert_ne!(error["reason"], OUTCOME_UNKNOWN, "{error}");
    assert!(nodes.calls(Method::Submit).is_empty());
    nodes.script(Method::OpenSession, [Succeed]);
    client.submit("b").await.is("reply b");
    assert_eq!(nodes.calls(Method::Submit).len(), 1, "a failed command was sent later");
}
