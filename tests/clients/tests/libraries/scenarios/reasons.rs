//! How clients treat each error reason. A new reason fails the suite until it is in one of these lists.

use super::retries::{Kind, case};
use crate::runner::{Context, Runs::*, Scenario, scenarios};
use quorate_client_conformance::scripted::{Action, Method, NODES, remedy};
use quorate_proto::{errors, reason::*};
use std::collections::BTreeSet;

/// Retried until the deadline.
pub(super) const TRANSIENT: &[&str] = &[
    GROUP_NOT_READY,
    NOT_FOUNDED,
    NOT_LEADER,
    NO_QUORUM,
    OVERLOADED,
    RANGE_MOVING,
    RIGHTS_OUTDATED,
    SESSION_WINDOW_FULL,
    SHUTTING_DOWN,
    STORAGE_STALLED,
];

/// Specific to one node, so every node is tried once.
const NODE_LOCAL: &[&str] = &[
    FOLDER_LOST,
    FOLDER_RUNS_TWICE,
    NODE_REMOVED,
    QUERY_FAILED,
    REPLICA_FAILED,
    STORAGE_FAILED,
    STORAGE_FULL,
];

/// Returned to the caller without a retry. The module `ranges` covers the exceptions for routed requests.
#[rustfmt::skip]
const PERMANENT: &[&str] = &[
    BATCH_CROSSES_RANGES, BEHIND_FAILURE, CATALOG_REFUSED, CHANGE_IN_PROGRESS, COMMAND_TOO_LARGE,
    CONFIG_INVALID, CONSUMERS_FULL, CONSUMER_NOT_FOUND, CURSOR_UNKNOWN, DEADLINE_EXCEEDED, EVENTS_GONE,
    EVENTS_NOT_RETAINED, FINALIZATION_BLOCKED, FORK_FAILED, FORK_NOT_FOUND, GROUP_FROZEN, GROUP_NOT_FOUND,
    IDEMPOTENCY_KEYS_FULL, IDEMPOTENCY_KEY_REUSED, IMPORT_INVALID, IMPORT_NOT_STORED, INTERNAL,
    INVALID_ARGUMENT, INVALID_NAME, ISSUER_NOT_FOUND,
    KEY_REQUIRED, KEY_TOO_LARGE_TO_MOVE, MEMBER_NOT_FOUND, NAME_TAKEN,
    NODE_DRAINING, NODE_IN_USE, NODE_NOT_FOUND, NODE_OUTDATED, NOTHING_TO_ROLL_BACK, NOT_ENOUGH_NODES,
    NOT_FINALIZED, NOT_SHARDED, NO_TABLES, NO_UPGRADE, ORIGIN_REFUSED, OTHER_CLUSTER,
    OUTBOX_CHANGE_INCOMPLETE, OUTBOX_FULL, PAUSED, PERMISSION_DENIED,
    PLUGIN_CORE_MODULE, PLUGIN_DOES_NOT_COMPILE, PLUGIN_DOES_NOT_RUN, PLUGIN_FOREIGN_IMPORT, PLUGIN_IN_USE,
    PLUGIN_NOT_DETERMINISTIC, PLUGIN_NOT_FOUND, PLUGIN_NOT_WASM, PLUGIN_TOO_LARGE, PLUGIN_WRONG_VERSION,
    PLUGIN_WRONG_WORLD, QUOTA_EXCEEDED, RANGE_REQUIRED, RECOVERY_REFUSED, REQUEST_TOO_LARGE,
    RESHARDING_FAILED, RESHARDING_REFUSED, RESTART_REQUIRED, SEQUENCE_REUSED, SESSIONS_FULL, SESSION_ANSWERED,
    SNAPSHOT_FAILED, STREAM_FULL, TABLE_NOT_FOUND, TENANT_IN_USE, TENANT_NOT_FOUND, TLS_REQUIRED, TOKEN_MISSING,
    TOKEN_NOT_FOUND, TRANSFER_FAILED, UNDELETE_REFUSED, UPGRADE_REFUSED, UPGRADE_UNVERIFIED, UPLOAD_BROKEN,
    VERSION_TAKEN, WRONG_RANGE,
];

/// Covered by the modules `retries`, `sessions`, `security` and `routing`, in this order.
const SPECIAL: &[&str] = &[OUTCOME_UNKNOWN, SESSION_EXPIRED, TOKEN_INVALID, UNREACHABLE];

fn assert_every_reason_has_one_category() {
    let classified = [TRANSIENT, NODE_LOCAL, PERMANENT, SPECIAL].concat();
    for kind in errors::ALL {
        let count = classified.iter().filter(|reason| **reason == kind.reason).count();
        assert_eq!(count, usize::from(kind.code.is_some()), "classify {} in {}", kind.reason, file!());
    }
}

pub(super) fn all() -> Vec<Scenario> {
    assert_every_reason_has_one_category();
    let mut all = scenarios![
        a_permanent_reason_is_returned_with_cause_and_remedy: PerTransport,
        a_node_local_reason_is_returned_after_every_node_gave_it: PerTransport,
        a_transient_reason_is_retried_after_every_node_gave_it: Once,
    ];
    all.extend([TRANSIENT, NODE_LOCAL].concat().into_iter().map(|reason| {
        let kind = match reason {
            SESSION_WINDOW_FULL => Kind::Session,
            QUERY_FAILED => Kind::Query,
            _ => Kind::AtMostOnce,
        };
        case(reason, kind, vec![Action::Fail(reason), Action::Succeed], "reply a")
    }));
    all
}

async fn a_permanent_reason_is_returned_with_cause_and_remedy(context: &Context) {
    let client = context.client().await;
    for reason in PERMANENT {
        context.nodes.script(Method::Submit, [Action::Fail(reason), Action::Succeed]);
        let error = client.submit(reason).await.is(&format!("error {reason}"));
        error.has("cause", "the script").has("remedy", remedy(reason));
    }
}

async fn a_node_local_reason_is_returned_after_every_node_gave_it(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    for reason in NODE_LOCAL {
        let earlier = nodes.calls(Method::Query).len();
        nodes.script(Method::Query, [vec![Action::Fail(reason); NODES], vec![Action::Succeed]].concat());
        client.query(reason).await.is(&format!("error {reason}"));
        let tried: BTreeSet<_> = nodes.calls(Method::Query)[earlier..].iter().map(|call| call.node).collect();
        assert_eq!(tried.len(), NODES, "nodes tried after {reason}");
    }
}

async fn a_transient_reason_is_retried_after_every_node_gave_it(context: &Context) {
    let client = context.client_of(0).await;
    for reason in TRANSIENT {
        context.nodes.script(Method::Submit, [Action::Fail(reason), Action::Succeed]);
        client.submit(reason).await.is("reply");
    }
}
