//! Which attempts are retried, and what result the caller gets.

use crate::runner::{Context, GROUP, Runs, Scenario};
use quorate_client_conformance::{
    Client, Response,
    scripted::{Action, Method},
};
use quorate_proto::{
    reason::*,
    v1::{TrapKind, Trapped, outcome},
};
use serde_json::json;

/// The kinds of request, which differ in what is safe to retry.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Session,
    Keyed,
    AtMostOnce,
    Query,
}

impl Kind {
    pub(super) fn method(self) -> Method {
        if self == Self::Query { Method::Query } else { Method::Submit }
    }

    /// Sends the payload `a`.
    pub(super) async fn send(self, client: &Client) -> Response {
        match self {
            Self::Session => client.submit("a").await,
            Self::Keyed => client.submit_with("a", json!({"idempotency_key": "k"})).await,
            Self::AtMostOnce => client.submit_with("a", json!({"session": false})).await,
            Self::Query => client.query("a").await,
        }
    }
}

fn trap(kind: TrapKind) -> Action {
    Action::Outcome(outcome::Result::Trapped(Trapped { kind: kind.into(), message: "boom".to_owned() }), 1)
}

pub(super) fn all() -> Vec<Scenario> {
    use {Action::*, Kind::*};
    const ALL: &[Kind] = &[Session, Keyed, AtMostOnce, Query];
    const REPEATABLE: &[Kind] = &[Session, Keyed, Query];
    const DEDUPLICATED: &[Kind] = &[Session, Keyed];
    let rejection = || Outcome(outcome::Result::Rejection("no".into()), 1);
    let unknown = || Fail(OUTCOME_UNKNOWN);
    let entry_full = || trap(TrapKind::EntryFull);

    // Each row has the response to every attempt that a client must make, and the caller's result.
    let table: Vec<(&str, &[Kind], Vec<Action>, &str)> = vec![
        ("reply", ALL, vec![Succeed], "reply a"),
        ("rejection", ALL, vec![rejection()], "rejection no"),
        ("trap", ALL, vec![trap(TrapKind::OutOfFuel)], "trap out_of_fuel"),
        ("entry_full", &[Session, Keyed, AtMostOnce], vec![entry_full(), Succeed], "reply a"),
        ("refused stream", ALL, vec![FailStream(SHUTTING_DOWN), Succeed], "reply a"),
        ("refused, then an error", ALL, vec![Fail(NOT_LEADER), Fail(PAUSED)], "error PAUSED"),
        ("reason of a later release", ALL, vec![Fail("NEW_REASON")], "error NEW_REASON"),
        ("lost", REPEATABLE, vec![Disconnect, Succeed], "reply a"),
        ("lost", &[AtMostOnce], vec![Disconnect], "unknown"),
        ("proxy error", REPEATABLE, vec![ProxyError, Succeed], "reply a"),
        ("proxy error", &[AtMostOnce], vec![ProxyError], "unknown"),
        ("unknown", DEDUPLICATED, vec![unknown(), Repeat], "reply a"),
        ("unknown", &[AtMostOnce], vec![unknown()], "unknown"),
        ("lost, then a rejection", DEDUPLICATED, vec![Disconnect, rejection()], "rejection no"),
        ("lost, then an error", DEDUPLICATED, vec![Disconnect, Fail(PAUSED)], "unknown"),
        ("lost, then an error", &[Query], vec![Disconnect, Fail(PAUSED)], "error PAUSED"),
        ("proxy error, then an error", DEDUPLICATED, vec![ProxyError, Fail(PAUSED)], "unknown"),
        (
            "unknown, refused, then an error",
            DEDUPLICATED,
            vec![unknown(), Fail(NOT_LEADER), Fail(PAUSED)],
            "unknown",
        ),
        (
            "lost, entry_full, then an error",
            DEDUPLICATED,
            vec![Disconnect, entry_full(), Fail(PAUSED)],
            "unknown",
        ),
        ("lost, then expired", &[Session], vec![Disconnect, Fail(SESSION_EXPIRED)], "unknown"),
        ("unknown, then expired", &[Session], vec![unknown(), Fail(SESSION_EXPIRED)], "unknown"),
    ];
    let mut scenarios = Vec::new();
    for (name, kinds, script, expected) in table {
        scenarios.extend(kinds.iter().map(|kind| case(name, *kind, script.clone(), expected)));
    }
    scenarios
}

/// A scenario in which one request makes exactly the scripted attempts, all with the same content.
pub(super) fn case(name: &str, kind: Kind, script: Vec<Action>, expected: &str) -> Scenario {
    let expected = expected.to_owned();
    Scenario::new(&format!("{name} ({kind:?})"), Runs::PerTransport, move |context| {
        let (script, expected) = (script.clone(), expected.clone());
        async move { check(&context, kind, &script, &expected).await }
    })
}

async fn check(context: &Context, kind: Kind, script: &[Action], expected: &str) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(kind.method(), [script, &[Action::Succeed]].concat());
    let response = kind.send(&client).await.is(expected);
    if response.result() == "reply" && kind != Kind::Query {
        response.has("repeated", matches!(script.last(), Some(Action::Repeat)));
    }

    let attempts = nodes.calls(kind.method());
    assert_eq!(attempts.len(), script.len(), "the number of attempts");
    for attempt in &attempts {
        assert_eq!((&attempt.group[..], &attempt.payload[..]), (GROUP, &b"a"[..]));
        assert_eq!(attempt.ticket, attempts[0].ticket, "a retry has the same ticket");
        assert_eq!(attempt.ticket.is_some(), kind == Kind::Session, "only a session command has a ticket");
        assert_eq!(attempt.key, if kind == Kind::Keyed { "k" } else { "" });
        assert!(context.batch || attempt.batch.is_none(), "Batch is turned off");
    }
    assert_eq!(nodes.calls(Method::OpenSession).len(), usize::from(kind == Kind::Session), "opened sessions");

    // No result leaves the client unusable.
    client.submit("b").await.is("reply b");
}
