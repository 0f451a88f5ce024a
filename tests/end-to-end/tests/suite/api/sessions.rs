//! Tests that commands in sessions are applied exactly once, despite node failures and lost responses.

use quorate_client::{Client, ClientConfig, Outcome, Session};
use quorate_end_to_end::{Cluster, Settings, requests::reason_of, wait};
use quorate_proto::{
    reason,
    v1::{
        CloseSessionRequest, KeepSessionRequest, OpenSessionRequest, SessionId, SnapshotGroupRequest,
        SubmitRequest, SubmitResponse, Ticket, commands_client::CommandsClient, groups_client::GroupsClient,
    },
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tonic::Status;

/// A memory machine and a store machine: group name, plugin, the command that adds one, and the query that
/// returns the sum.
const GROUPS: [[&str; 4]; 2] =
    [["count", "counter", "add 1", "get"], ["pairs", "kv", "allocate n 1", "sequence n"]];

/// The reasons that a node returns if it is not the leader, or lost leadership before it had an outcome.
const TRANSIENT_REASONS: [&str; 3] = [reason::NOT_LEADER, reason::GROUP_NOT_READY, reason::OUTCOME_UNKNOWN];

/// Returns settings with which nodes take snapshots often enough for a restarted node to need one.
fn frequent_snapshots() -> Settings {
    Settings {
        configuration: "[snapshots]\nentries = 20\nlog_margin_entries = 5\n".to_owned(),
        ..Settings::default()
    }
}

async fn create_groups(cluster: &Cluster) {
    for [group, plugin, ..] in GROUPS {
        cluster.upload(plugin).await;
        cluster.create(group, plugin).await;
    }
}

fn client(cluster: &Cluster) -> Client {
    let config = ClientConfig { deadline: Duration::from_secs(5), ..ClientConfig::default() };
    Client::lazy(cluster.addresses(), config).expect("addresses")
}

/// Retries a command until its outcome is known, and counts deduplicated responses in `repeated`.
async fn submit_until_known(session: &Session, command: &'static str, repeated: &AtomicU64) {
    let mut pending = session.command(command).await;
    loop {
        match pending.submit().await {
            Ok(submitted) => {
                assert!(matches!(submitted.outcome, Outcome::Reply(_)), "{submitted:?}");
                repeated.fetch_add(u64::from(submitted.repeated), Ordering::Relaxed);
                return;
            }
            Err(error) => {
                assert_ne!(error.reason, reason::SESSION_EXPIRED, "{error:?}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_apply_once_while_leaders_are_killed() {
    const CLIENTS: usize = 2;
    const IN_FLIGHT: usize = 4;
    const PHASE: u64 = 100;
    let mut cluster = Cluster::start_with(frequent_snapshots()).await;
    create_groups(&cluster).await;
    let client = client(&cluster);
    let stop = Arc::new(AtomicBool::new(false));
    let (completed, repeated) = (GROUPS.map(|_| Arc::new(AtomicU64::new(0))), Arc::new(AtomicU64::new(0)));
    let mut workers = Vec::new();
    for ([group, _, command, _], completed) in GROUPS.iter().zip(&completed) {
        for _ in 0..CLIENTS {
            let opened = wait::until(&format!("a session of {group} is open"), async || {
                let opened = client.open_session(&format!("test/{group}"), Duration::from_secs(300)).await;
                opened.map_err(|error| error.message)
            })
            .await;
            let session = Arc::new(opened);
            for _ in 0..IN_FLIGHT {
                let (session, stop) = (session.clone(), stop.clone());
                let (completed, repeated) = (completed.clone(), repeated.clone());
                workers.push(tokio::spawn(async move {
                    while !stop.load(Ordering::Relaxed) {
                        submit_until_known(&session, command, &repeated).await;
                        completed.fetch_add(1, Ordering::Relaxed);
                    }
                }));
            }
        }
    }
    let wait_for_progress = async || {
        for completed in &completed {
            let before = completed.load(Ordering::Relaxed);
            wait::until("clients make progress", || async {
                let progressed = completed.load(Ordering::Relaxed) - before;
                if progressed >= PHASE { Ok(()) } else { Err(format!("{progressed} of {PHASE}")) }
            })
            .await;
        }
    };
    for round in 0..4 {
        wait_for_progress().await;
        let leader = cluster.leader(GROUPS[round % 2][0]).await;
        cluster.node_mut(leader).kill();
        wait_for_progress().await;
        cluster.node_mut(leader).start();
        wait::until(&format!("node {leader} is back"), || cluster.status(leader)).await;
    }
    stop.store(true, Ordering::Relaxed);
    for task in workers {
        task.await.expect("no client panics");
    }
    cluster.ready().await;
    for ([group, _, _, query], completed) in GROUPS.iter().zip(&completed) {
        cluster.assert_replicas_converge(group).await;
        let sum: u64 = cluster.query_reply(group, query).await.parse().expect("a number");
        let completed = completed.load(Ordering::Relaxed);
        assert_eq!(
            sum,
            completed,
            "{group}: {} responses were deduplicated retries",
            repeated.load(Ordering::Relaxed)
        );
    }
}

/// Sends a request to the group's current leader, and retries on `TRANSIENT_REASONS`. Returns any other
/// result. The request must be safe to repeat.
async fn call_leader<T, Fut: Future<Output = Result<T, Status>>>(
    cluster: &Cluster,
    group: &str,
    call: impl Fn(CommandsClient<tonic::transport::Channel>) -> Fut,
) -> Result<T, Box<Status>> {
    wait::until("the leader answers", || async {
        let leader = cluster.leader(group).await;
        match call(CommandsClient::new(cluster.channel(leader).await)).await {
            Ok(answer) => Ok(Ok(answer)),
            Err(status) if TRANSIENT_REASONS.contains(&&*reason_of(&status)) => {
                Err(status.message().to_owned())
            }
            Err(status) => Ok(Err(Box::new(status))),
        }
    })
    .await
}

async fn open(cluster: &Cluster, group: &str, timeout_ms: u64) -> SessionId {
    let request = OpenSessionRequest { group: format!("test/{group}"), timeout_ms };
    let opened = call_leader(cluster, group, |mut node| {
        let request = request.clone();
        async move { node.open_session(request).await }
    });
    opened.await.expect("the session opens").into_inner().session.expect("a session ID")
}

async fn submit_with_ticket(
    cluster: &Cluster,
    group: &str,
    command: &'static str,
    ticket: Ticket,
) -> Result<SubmitResponse, Box<Status>> {
    let request = SubmitRequest {
        group: format!("test/{group}"),
        command: command.into(),
        ticket: Some(ticket),
        ..Default::default()
    };
    let submitted = call_leader(cluster, group, |mut node| {
        let request = request.clone();
        async move { node.submit(request).await }
    });
    submitted.await.map(tonic::Response::into_inner)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_is_deduplicated_after_failover_snapshot_and_full_crash() {
    let mut cluster = Cluster::start_with(frequent_snapshots()).await;
    create_groups(&cluster).await;
    for [group, _, command, query] in GROUPS {
        let session = Some(open(&cluster, group, 300_000).await);
        let ticket = Ticket { session, sequence: 1, answered_below: 0 };
        let first = submit_with_ticket(&cluster, group, command, ticket).await.expect("applied");
        assert!(!first.repeated);
        let expected = SubmitResponse { repeated: true, ..first.clone() };
        let assert_deduplicated = async |cluster: &Cluster| {
            let mut response =
                submit_with_ticket(cluster, group, command, ticket).await.expect("the stored outcome");
            // A deduplicated command uses no fuel, so exclude the fuel from the comparison.
            let outcome = response.outcome.as_mut().expect("an outcome");
            outcome.fuel = expected.outcome.as_ref().map_or(0, |outcome| outcome.fuel);
            assert_eq!(response, expected);
            assert_eq!(cluster.query_reply(group, query).await, "1");
        };
        assert_deduplicated(&cluster).await;
        let leader = cluster.leader(group).await;
        cluster.node_mut(leader).kill();
        assert_deduplicated(&cluster).await;
        // After this snapshot, no replica's log contains the command's entry.
        wait::until("a snapshot is taken", || async {
            let leader = cluster.leader(group).await;
            let mut groups = GroupsClient::new(cluster.channel(leader).await);
            let request = SnapshotGroupRequest { name: format!("test/{group}") };
            groups.snapshot(request).await.map_err(|status| status.message().to_owned())
        })
        .await;
        cluster.node_mut(leader).start();
        cluster.ready().await;
        for id in 1..=3 {
            cluster.node_mut(id).kill();
        }
        for id in 1..=3 {
            cluster.node_mut(id).start();
        }
        cluster.ready().await;
        assert_deduplicated(&cluster).await;
        cluster.assert_replicas_converge(group).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scenarios_without_faults() {
    let cluster = Cluster::start_with(frequent_snapshots()).await;
    cluster.run(expired_session_is_refused_and_applies_nothing).await;
    cluster.run(violations_of_session_rules_get_specific_error_codes).await;
    cluster.run(cli_submit_once_closes_its_session_and_group_describe_shows_open_sessions).await;
}

async fn expired_session_is_refused_and_applies_nothing(cluster: &Cluster) {
    create_groups(cluster).await;
    for [group, _, command, query] in GROUPS {
        let ticket = wait::until("a session survives until its first command", async || {
            let session = Some(open(cluster, group, 1_000).await);
            let ticket = Ticket { session, sequence: 1, answered_below: 0 };
            match submit_with_ticket(cluster, group, command, ticket).await {
                Err(status) if reason_of(&status) == reason::SESSION_EXPIRED => Err(status.to_string()),
                submitted => Ok(submitted.map(|_| ticket).expect("applied")),
            }
        })
        .await;
        // Only a log entry can expire a session, so keep submitting commands.
        wait::until("no session is left", || async {
            let leader = cluster.leader(group).await;
            // Avoid `submit`, which opens its own session.
            drop(cluster.submit_to(leader, group, command).await);
            let sessions = cluster.replica(leader, group).await?.sessions;
            if sessions == 0 { Ok(()) } else { Err(format!("{sessions} sessions remain")) }
        })
        .await;
        let applied = cluster.query_reply(group, query).await;
        for sequence in [1, 2] {
            let ticket = Ticket { sequence, ..ticket };
            let status = submit_with_ticket(cluster, group, command, ticket)
                .await
                .expect_err("the session has expired");
            assert_eq!(reason_of(&status), reason::SESSION_EXPIRED, "{status:?}");
        }
        let keep_request =
            KeepSessionRequest { group: format!("test/{group}"), session: ticket.session, answered_below: 0 };
        let keep_alive = call_leader(cluster, group, |mut node| {
            let keep_request = keep_request.clone();
            async move { node.keep_session(keep_request).await }
        });
        assert_eq!(
            reason_of(&keep_alive.await.expect_err("the session has expired")),
            reason::SESSION_EXPIRED
        );
        assert_eq!(cluster.query_reply(group, query).await, applied);
        cluster.assert_replicas_converge(group).await;
    }
}

async fn violations_of_session_rules_get_specific_error_codes(cluster: &Cluster) {
    create_groups(cluster).await;
    let limits = quorate_proto::v1::GroupLimits {
        sessions_max: Some(1),
        session_commands_max: Some(2),
        session_timeout_ms_max: Some(60_000),
        ..Default::default()
    };
    cluster.create_with("narrow", "counter", limits).await;
    let open_with = async |timeout_ms| {
        let request = OpenSessionRequest { group: "test/narrow".to_owned(), timeout_ms };
        let opened = call_leader(cluster, "narrow", |mut node| {
            let request = request.clone();
            async move { node.open_session(request).await }
        });
        opened.await.map_err(|status| reason_of(&status))
    };
    assert_eq!(open_with(60_001).await.expect_err("too long"), reason::INVALID_ARGUMENT);
    assert_eq!(open_with(999).await.expect_err("too short"), reason::INVALID_ARGUMENT);
    let session = open_with(0).await.expect("a minute is allowed").into_inner().session;
    assert_eq!(open_with(0).await.expect_err("only one session is allowed"), reason::SESSIONS_FULL);
    let submit_reason = async |command, sequence, answered_below| {
        let ticket = Ticket { session, sequence, answered_below };
        let submitted = submit_with_ticket(cluster, "narrow", command, ticket).await;
        submitted.map_or_else(|status| reason_of(&status), |_| String::new())
    };
    assert_eq!(submit_reason("add 1", 1, 0).await, "");
    assert_eq!(submit_reason("add 2", 1, 0).await, reason::SEQUENCE_REUSED);
    assert_eq!(submit_reason("add 1", 3, 1).await, reason::SESSION_WINDOW_FULL);
    assert_eq!(submit_reason("add 1", 3, 2).await, "");
    assert_eq!(submit_reason("add 1", 1, 0).await, reason::SESSION_ANSWERED);
    assert_eq!(submit_reason("add 1", 0, 0).await, reason::INVALID_ARGUMENT);
    assert_eq!(submit_reason("add 1", 4, 5).await, reason::INVALID_ARGUMENT);
    assert_eq!(cluster.query_reply("narrow", "get").await, "2");

    let close = CloseSessionRequest { group: "test/narrow".to_owned(), session };
    for _ in 0..2 {
        let closed = call_leader(cluster, "narrow", |mut node| {
            let close = close.clone();
            async move { node.close_session(close).await }
        });
        closed.await.expect("closing is idempotent");
    }
    assert_eq!(submit_reason("add 1", 4, 2).await, reason::SESSION_EXPIRED);
    open_with(0).await.expect("closing freed the slot");
}

async fn cli_submit_once_closes_its_session_and_group_describe_shows_open_sessions(cluster: &Cluster) {
    create_groups(cluster).await;
    let output = cluster.quorate(&["submit", "test/count", "add 3", "--once"]);
    assert_eq!((output.code, output.stdout.trim()), (0, "3"), "{output:?}");
    let described = cluster.quorate(&["group", "describe", "test/count"]);
    assert!(
        described.code == 0 && !described.stdout.contains("sessions  "),
        "the session is closed: {described:?}"
    );
    open(cluster, "count", 60_000).await;
    let described = cluster.quorate(&["group", "describe", "test/count"]);
    assert!(described.stdout.contains("sessions  1 open"), "{described:?}");
    let refused = cluster.quorate(&["submit", "test/nothing", "add 3", "--once"]);
    assert!(refused.code == 1 && refused.stderr.contains("GROUP_NOT_FOUND"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recreated_group_refuses_old_sessions() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("counter").await;
    let first_ticket = async || {
        cluster.create_on("count", "counter", &[1]).await;
        Ticket { session: Some(open(&cluster, "count", 300_000).await), sequence: 1, answered_below: 0 }
    };
    let old = first_ticket().await;
    let deleted = cluster.quorate(&["group", "delete", "test/count"]);
    assert_eq!(deleted.code, 0, "{deleted:?}");
    let new = first_ticket().await;
    let refused = submit_with_ticket(&cluster, "count", "add 1", old)
        .await
        .expect_err("the session's group was deleted");
    assert_eq!(reason_of(&refused), reason::SESSION_EXPIRED);
    assert!(!submit_with_ticket(&cluster, "count", "add 1", new).await.expect("applied").repeated);
    assert_eq!(cluster.query_reply("count", "get").await, "1");
}
