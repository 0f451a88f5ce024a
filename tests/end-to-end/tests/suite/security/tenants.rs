//! Tests of tenants, tokens and quotas, and of enabling authentication on a running cluster.

use crate::load::{Load, long_deadline_client, wait_until_participating};
use futures::future::join_all;
use quorate_client::{ChangeTenantRequest, Client, ClientConfig, Quotas, SecurityStep, TokenRole, Watched};
use quorate_end_to_end::{
    Cluster, Output, Settings, binary, plain_http::send_request, quorate, requests::reason_of, wait,
};
use quorate_proto::{
    reason,
    v1::{Consistency, KeepSessionRequest, OpenSessionRequest, commands_client::CommandsClient},
};
use serde_json::{Value, json};
use std::{
    fs,
    io::{BufRead, BufReader},
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tonic::Status;
use tonic_types::StatusExt;

/// The number of times that permissions change under load.
const ROUNDS: u64 = 3;

/// Returns the path of the named token's file, in the cluster's directory.
fn token_path(cluster: &Cluster, name: &str) -> PathBuf {
    cluster.directory().join(format!("{name}.token"))
}

/// Runs `quorate` against `servers`, authenticated with the named token.
fn run_at(cluster: &Cluster, servers: &str, token: &str, arguments: &[&str]) -> Output {
    let file = token_path(cluster, token);
    let file = ["--token-file", file.to_str().expect("a UTF-8 path")];
    quorate(servers, &[arguments, &file].concat(), "")
}

fn run(cluster: &Cluster, token: &str, arguments: &[&str]) -> Output {
    run_at(cluster, &cluster.addresses().join(","), token, arguments)
}

/// Reads the named token's secret from its file.
fn token_secret(cluster: &Cluster, name: &str) -> String {
    fs::read_to_string(token_path(cluster, name)).expect("the token file exists")
}

/// Returns a client for these nodes that authenticates with the named token.
fn client(cluster: &Cluster, nodes: &[u64], token: &str) -> Client {
    let client = long_deadline_client(nodes.iter().map(|id| cluster.node(*id).address()));
    client.replace_token(&token_secret(cluster, token)).expect("a token");
    client
}

/// Kills and restarts a node, and checks that the load makes progress after each step.
async fn restart_under_load(cluster: &mut Cluster, id: u64, load: &Load) {
    cluster.node_mut(id).kill();
    load.wait_for_progress().await;
    cluster.node_mut(id).start();
    wait_until_participating(&client(cluster, &[id], "root")).await;
    load.wait_for_progress().await;
}

/// Waits until a node refuses requests without a token. Panics if the node serves such a request in the
/// meantime.
async fn wait_until_token_required(cluster: &Cluster, id: u64) {
    wait::until(&format!("node {id} requires a token"), || async {
        match cluster.query_at(id, "group", "get", Consistency::Local).await {
            Ok(answer) => panic!("the node served a request without a token: {answer:?}"),
            Err(status) if reason_of(&status) == reason::TOKEN_MISSING => Ok(()),
            Err(status) => Err(status.to_string()),
        }
    })
    .await;
}

/// A running `quorate audit list --follow`, with its output parsed line by line.
struct AuditFollower {
    process: Child,
    lines: mpsc::Receiver<Value>,
}

impl AuditFollower {
    fn start(cluster: &Cluster, token: &str) -> Self {
        let mut process = Command::new(binary())
            .args(["audit", "list", "--follow", "--output", "json", "--token-file"])
            .arg(token_path(cluster, token))
            .env("QUORATE_SERVER", cluster.addresses().join(","))
            .stdout(Stdio::piped())
            .spawn()
            .expect("the binary can be started");
        let (sender, lines) = mpsc::channel();
        let output = BufReader::new(process.stdout.take().expect("stdout is piped"));
        thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                // The test may have dropped the receiver.
                let _ = sender.send(serde_json::from_str(&line).expect("JSON"));
            }
        });
        Self { process, lines }
    }

    /// Returns the changes up to and including the first that contains `last`.
    fn read_until(&self, last: &str) -> Vec<String> {
        let mut changes = Vec::new();
        while !changes.last().is_some_and(|change: &String| change.contains(last)) {
            let row = self.lines.recv_timeout(wait::WAIT_TIMEOUT).expect("another line");
            changes.push(row["change"].as_str().expect("a string").to_owned());
        }
        changes
    }
}

impl Drop for AuditFollower {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Creates a token, writes it to its file, and returns its ID. Authenticates with the token `creator`, or not
/// at all if that is `None`.
fn create_token(cluster: &Cluster, creator: Option<&str>, name: &str, arguments: &[&str]) -> u64 {
    let file = token_path(cluster, name);
    let create = ["token", "create", name, "--output", "json", "--out", file.to_str().expect("a UTF-8 path")];
    let arguments = [&create, arguments].concat();
    let created = match creator {
        Some(creator) => run(cluster, creator, &arguments),
        None => cluster.quorate(&arguments),
    };
    let created = created.json();
    assert_eq!(created["text"], Value::Null, "the secret is only in the file");
    let mode = fs::metadata(&file).expect("the token file exists").permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    created["id"].as_u64().expect("a number")
}

fn error_code(output: &Output) -> String {
    let code = output.stderr.lines().find_map(|line| line.trim().strip_prefix("code:"));
    code.unwrap_or_else(|| panic!("{output:?}")).trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_token_works_immediately_on_every_node_and_is_audited() {
    let cluster = Cluster::start().await;
    cluster.upload("counter").await;
    for tenant in ["test", "other"] {
        assert_eq!(cluster.quorate(&["tenant", "create", tenant]).code, 0);
    }
    create_token(&cluster, None, "root", &["--role", "admin"]);
    let follow = AuditFollower::start(&cluster, "root");
    let nodes: Vec<String> = cluster.addresses();
    for round in 0..4 {
        let name = format!("ada-{round}");
        // In one round, the first node to receive a request has not yet applied the token's creation.
        let leader = cluster.status(1).await.expect("the node is running").catalog_leader_node;
        let lagging = (2..=3).find(|id| *id != leader && round == 1);
        if let Some(lagging) = lagging {
            cluster.node(lagging).pause();
        }
        let id = create_token(&cluster, Some("root"), &name, &["--role", "publish", "--tenant", "test"]);
        if let Some(lagging) = lagging {
            cluster.node(lagging).resume();
        }
        let mut order: Vec<_> = nodes.iter().enumerate().collect();
        order.sort_by_key(|(_, node)| lagging.is_none_or(|lagging| *node != cluster.node(lagging).address()));
        for (index, node) in order {
            // Two of the nodes forward the request to the catalog's leader.
            let group = format!("test/g-{round}-{index}");
            let create = ["group", "create", &group, "--plugin", "test/counter@1"];
            let created = run_at(&cluster, node, &name, &create);
            assert_eq!(created.code, 0, "{created:?}");
            let foreign =
                run_at(&cluster, node, &name, &["group", "create", "other/x", "--plugin", "test/counter@1"]);
            assert_eq!(error_code(&foreign), reason::PERMISSION_DENIED);
        }
        assert_eq!(run(&cluster, "root", &["token", "revoke", &id.to_string()]).code, 0);
        for node in &nodes {
            wait::until("the node learns of the revocation", || async {
                let listed = run_at(&cluster, node, &name, &["group", "list"]);
                if listed.code == 0 {
                    Err("the token is still accepted".to_owned())
                } else {
                    Ok(error_code(&listed))
                }
            })
            .await;
        }
    }
    // Every node reports every change, but each must be printed only once.
    let followed = follow.read_until("(ada-3) revoked");
    let created = |change: &&String| change.starts_with("group test/g-");
    assert_eq!(followed.iter().filter(created).count(), 12, "{followed:?}");

    let audit = run(&cluster, "root", &["audit", "list", "--tenant", "test", "--output", "json"]).json();
    let records = audit["records"].as_array().expect("a list").clone();
    let by_ada = |outcome: &str| -> Vec<&str> {
        let wanted = |record: &&Value| record["actor"] == "ada-0" && record["outcome"] == outcome;
        records.iter().filter(wanted).map(|record| record["change"].as_str().expect("a string")).collect()
    };
    let changes = by_ada("done");
    assert!(changes.len() == 3 && changes.iter().all(|change| change.contains("test/g-0-")), "{records:?}");
    // Each node records the requests that it denied.
    assert_eq!(by_ada(reason::PERMISSION_DENIED), ["quorate.v1.Groups/Create on other/x"; 3]);
    assert!(
        records.iter().all(|record| record["from"].as_str().is_some_and(|from| from.starts_with("127.")))
    );
    // Other tenants can run a tenant's plugins only after it shares them.
    create_token(&cluster, Some("root"), "eve", &["--role", "publish", "--tenant", "other"]);
    let create = ["group", "create", "other/g", "--plugin", "test/counter@1"];
    assert_eq!(error_code(&run(&cluster, "eve", &create)), reason::PERMISSION_DENIED);
    assert_eq!(run(&cluster, "root", &["tenant", "share", "test"]).code, 0);
    wait::until("every node learns that the plugins are shared", || async {
        let created = run(&cluster, "eve", &create);
        if created.code == 0 { Ok(()) } else { Err(created.stderr) }
    })
    .await;
    // A refused deletion leaves the tenant's groups intact, whether its plugins are in use or the caller
    // lacks permission.
    create_token(&cluster, Some("root"), "max", &["--role", "admin", "--tenant", "other"]);
    let groups = || -> Vec<Value> {
        let listed = run(&cluster, "root", &["group", "list", "--output", "json"]).json();
        listed["groups"].as_array().expect("a list").iter().map(|group| group["name"].clone()).collect()
    };
    let before = groups();
    for (caller, tenant, expected) in
        [("root", "test", reason::TENANT_IN_USE), ("max", "other", reason::PERMISSION_DENIED)]
    {
        let refused = run(&cluster, caller, &["tenant", "delete", tenant, "--yes"]);
        assert_eq!(error_code(&refused), expected, "{refused:?}");
    }
    assert_eq!(groups(), before);
    // Deleting a tenant requires confirmation with `--yes`.
    for (confirmation, exit_code, remaining) in [(&[][..], 1, 2), (&["--yes"][..], 0, 1)] {
        let deleted = run(&cluster, "root", &[&["tenant", "delete", "other"], confirmation].concat());
        assert!(deleted.code == exit_code && deleted.stdout.contains("other"), "{deleted:?}");
        let tenants = run(&cluster, "root", &["tenant", "list", "--output", "json"]).json();
        assert_eq!(tenants["tenants"].as_array().map(Vec::len), Some(remaining), "{tenants}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn authentication_is_enabled_under_load_and_survives_restarts() {
    let settings = Settings { nodes: 4, initial_nodes: Some(3), ..Settings::default() };
    let mut cluster = Cluster::start_with(settings).await;
    cluster.wait_for_log(1, "authentication is disabled: anyone").await;
    cluster.upload("counter").await;
    for group in ["group", "load"] {
        cluster.create(group, "counter").await;
    }
    cluster.create_on("alone", "counter", &[1]).await;
    assert_eq!(cluster.submit_reply("group", "add 1").await, "1");
    assert_eq!(cluster.quorate(&["tenant", "create", "test"]).code, 0);
    create_token(&cluster, None, "root", &["--role", "admin"]);
    let config = ClientConfig { deadline: wait::WAIT_TIMEOUT, ..ClientConfig::default() };
    let root = Client::connect_with_token(cluster.addresses(), config, &token_secret(&cluster, "root")).await;
    let root = root.expect("a node is reachable");

    // A node that is down would serve unauthenticated clients when it returns. Enabling authentication
    // therefore waits for that node, unless the caller excludes it.
    cluster.node_mut(3).kill();
    let refused = root.with_deadline(Duration::from_secs(3)).set_security(SecurityStep::Required).await;
    refused.expect_err("node 3 has not applied the change");
    root.set_security_without(SecurityStep::Required, &[3]).await.expect("node 3 is excluded");
    cluster.node_mut(3).start();
    wait_until_token_required(&cluster, 3).await;
    // The command waits for reachable nodes, but only briefly for a node that node 1 has not reached yet.
    wait_until_participating(&client(&cluster, &[1], "root")).await;
    assert_eq!(run(&cluster, "root", &["cluster", "open"]).code, 0);

    let writes = ["--role", "write", "--tenant", "test"];
    let mut ada = create_token(&cluster, Some("root"), "ada", &writes);
    let load = Load::start(client(&cluster, &[1, 2, 3], "ada"), "test/load").await;

    // While there are calls without a token, `cluster secure` does not proceed, and lists the callers.
    let secure = ["cluster", "secure", "--quiet", "1h", "--no-wait", "--output", "json"];
    assert_eq!(cluster.quorate(&secure).code, 1, "the command itself has no token");
    let found = root.security_at(cluster.node(1).address()).await.expect("the security status");
    assert_eq!(found.step(), SecurityStep::Open);
    let output = run(&cluster, "root", &secure);
    assert_eq!(output.code, 1, "{output:?}");
    assert_eq!(cluster.submit_reply("group", "add 1").await, "2");
    let output = run(&cluster, "root", &secure);
    let called = "127.0.0.1 called quorate.v1.Commands/Submit";
    assert!(output.stdout.contains(called), "{output:?}");
    restart_under_load(&mut cluster, 2, &load).await;
    let secured = run(&cluster, "root", &["cluster", "secure", "--quiet", "1ms"]);
    assert_eq!(secured.code, 0, "{secured:?}");

    let refused = cluster.submit_to(1, "group", "add 1").await.expect_err("no token");
    assert_eq!(reason_of(&refused), reason::TOKEN_MISSING);
    let submitted = run(&cluster, "root", &["submit", "test/group", "add 1"]);
    assert_eq!((submitted.code, submitted.stdout.trim()), (0, "3"), "{submitted:?}");

    // A busy client switches to a new token, and is unaffected when its previous token is revoked.
    let other = client(&cluster, &[1, 2, 3], "ada");
    let mut watches = Vec::new();
    for client in [&load.client, &other] {
        watches.push(client.watch("test/alone", ["changed"]).await.expect("a watch"));
    }
    for round in 1..=ROUNDS {
        let name = format!("ada-{round}");
        let next = create_token(&cluster, Some("root"), &name, &writes);
        load.client.replace_token(&token_secret(&cluster, &name)).expect("a token");
        root.revoke_token(ada).await.expect("revoked");
        ada = next;
        if round == 1 {
            let end = watches[1]
                .next()
                .await
                .expect("the watch ends with an error")
                .expect_err("the token was revoked");
            assert_eq!(end.reason, reason::TOKEN_INVALID);
            root.submit("test/alone", "add 1").await.expect("applied");
            let watched = watches[0].next().await.expect("the watch continues").expect("no error");
            assert!(matches!(watched, Watched::Event(_) | Watched::Missed(_)), "{watched:?}");
        }
        // Change the role, the pause flag and the quotas too, and restart a node that may not have applied
        // these changes yet.
        root.change_token(ada, TokenRole::Publish).await.expect("the token exists");
        for paused in [true, false] {
            root.pause_group("test/load", paused).await.expect("the group exists");
        }
        let quotas = Some(Quotas { groups_max: Some(100 + round), ..Quotas::default() });
        let change =
            ChangeTenantRequest { name: "test".to_owned(), quotas, ..ChangeTenantRequest::default() };
        root.change_tenant(change).await.expect("the tenant exists");
        restart_under_load(&mut cluster, round % 3 + 1, &load).await;
    }
    load.stop_and_verify().await;
    cluster.wait_for_log(1, "clients must authenticate, but nodes need not").await;

    // A node with an empty data directory serves no requests until it has reached its peers.
    (1..=3).for_each(|id| cluster.node(id).pause());
    cluster.node_mut(4).start();
    let anonymous = long_deadline_client([cluster.node(4).address()]).with_deadline(Duration::from_secs(1));
    anonymous.query("test/group", "get", quorate_client::Consistency::Local).await.expect_err("no token");
    (1..=3).for_each(|id| cluster.node(id).resume());
    wait_until_token_required(&cluster, 4).await;

    // A token that the node already knows keeps working while the catalog has no quorum.
    (2..=3).for_each(|id| cluster.node_mut(id).kill());
    client(&cluster, &[1], "root").submit("test/alone", "add 1").await.expect("applied");

    // A node that restarts without its peers still requires tokens.
    cluster.node_mut(1).kill();
    cluster.node_mut(1).start();
    let refused = cluster.query_at(1, "group", "get", Consistency::Local).await;
    let refused = reason_of(&refused.expect_err("the node served a request without a token"));
    assert_eq!(refused, reason::TOKEN_MISSING);
    (2..=3).for_each(|id| cluster.node_mut(id).start());

    // A lost admin token can be replaced locally, on a node's machine.
    let (directory, file) = (cluster.node(1).data_directory(), token_path(&cluster, "found"));
    let recover = ["token", "recover", "--folder", directory.to_str().expect("a path"), "--out"];
    let recovered = wait::until("the catalog has a quorum", || async {
        let recovered = cluster.quorate(&[&recover[..], &[file.to_str().expect("a path")]].concat());
        if recovered.code == 0 { Ok(recovered) } else { Err(recovered.stderr) }
    })
    .await;
    assert!(!recovered.stdout.contains("quorate_"), "{recovered:?}");
    assert_eq!(error_code(&run(&cluster, "root", &["group", "list"])), reason::TOKEN_INVALID);
    wait_until_participating(&client(&cluster, &[1], "found")).await;
    let opened = run(&cluster, "found", &["cluster", "open"]);
    assert_eq!(opened.code, 0, "{opened:?}");
    assert_eq!(cluster.submit_reply("group", "add 1").await, "4");
    cluster.assert_replicas_converge_on("load", &[1, 2, 3]).await;
    // No log contains a token's secret.
    for node in cluster.nodes() {
        let log = node.log();
        let found = (1..=9).find(|token| log.contains(&format!("quorate_{token}_")));
        assert_eq!(found, None, "node {}", node.id());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_group_defers_timers_until_resumed() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("lock").await;
    cluster.create("locks", "lock").await;
    assert!(cluster.submit_reply("locks", "acquire backup ada 15000").await.starts_with("held "));
    assert_eq!(cluster.quorate(&["group", "pause", "test/locks"]).code, 0);
    let due = cluster.replica(1, "locks").await.expect("a replica").timer_next_ms.expect("a timer is set");
    let pending = wait::until("the lock's lease is overdue", || async {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is after 1970").as_millis();
        if now < u128::from(due) + 1000 {
            return Err("the timer is not overdue yet".to_owned());
        }
        cluster.replica(1, "locks").await.map(|replica| replica.timers_pending)
    })
    .await;
    assert_eq!(pending, 1);
    let refused = cluster.submit_to(1, "locks", "list").await.expect_err("the group is paused");
    assert_eq!(reason_of(&refused), reason::PAUSED);
    assert_eq!(cluster.quorate(&["group", "resume", "test/locks"]).code, 0);
    wait::until("the lock is released", || async {
        match cluster.replica(1, "locks").await?.timers_pending {
            0 => Ok(()),
            pending => Err(format!("{pending} timers are pending")),
        }
    })
    .await;
}

/// Returns the usage and quotas of the tenant `test`.
fn describe_tenant(cluster: &Cluster) -> Value {
    cluster.quorate(&["tenant", "describe", "test", "--output", "json"]).json()
}

/// Returns the name of the exceeded quota, if the error has one.
fn exceeded_quota(refused: &Status) -> Option<String> {
    refused.get_details_error_info()?.metadata.get(reason::metadata::QUOTA).cloned()
}

/// Checks that the tenant is charged for one snapshot of a memory machine, although each of the three
/// replicas stores its own copy.
async fn assert_storage_counts_one_replica(cluster: &Cluster) {
    // A session would count with the size that its limits use, and not with that of its rows in the snapshot.
    wait::until("a command without a session is applied", || async {
        let leader = cluster.leader("group").await;
        cluster.submit_to(leader, "group", "add 1").await.map_err(|status| status.to_string())
    })
    .await;
    assert_eq!(cluster.quorate(&["group", "snapshot", "test/group"]).code, 0);
    let snapshots = wait::until("each replica has its snapshot", || async {
        let mut snapshots = Vec::new();
        for node in cluster.nodes() {
            snapshots.push(cluster.replica(node.id(), "group").await?.snapshot_bytes);
        }
        if snapshots.contains(&0) { Err(format!("{snapshots:?}")) } else { Ok(snapshots) }
    })
    .await;
    wait::until("the tenant's stored bytes equal one replica's snapshot", || async {
        let stored = describe_tenant(cluster)["stored_bytes"].as_u64();
        if stored.is_some_and(|stored| snapshots.contains(&stored)) {
            Ok(())
        } else {
            Err(format!("{stored:?}"))
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rate_limited_tenant_gets_retry_delay_and_keeps_sessions_and_timers() {
    /// A number of concurrent commands that exceeds the rate limit.
    const BURST_SIZE: usize = 16;
    /// The shortest allowed session timeout.
    const SESSION_TIMEOUT: Duration = Duration::from_secs(1);
    const SESSION_TIMEOUT_COUNT: u32 = 10;
    /// The interval between keep-alives. Each is sent with a command, which keeps the tenant above its rate
    /// limit.
    const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(50);
    let cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("group", "counter").await;
    assert_eq!(cluster.quorate(&["tenant", "create", "test"]).code, 0);
    assert_storage_counts_one_replica(&cluster).await;
    cluster.upload("lock").await;
    cluster.create("locks", "lock").await;
    let quota = ["tenant", "quota", "test", "--commands-per-second", "1"];
    assert_eq!(cluster.quorate(&quota).code, 0);
    let without_options = cluster.quorate(&["tenant", "quota", "test"]);
    assert_eq!(without_options.code, 2, "{without_options:?}");
    let refused = wait::until("the rate limit is enforced", || async {
        let leader = cluster.leader("group").await;
        let burst = (0..BURST_SIZE).map(|_| cluster.submit_to(leader, "group", "add 1"));
        let mut refused = join_all(burst).await.into_iter().filter_map(Result::err);
        // The reason is `OVERLOADED`, so that clients of the first release back off too.
        let refused = refused.find(|status| reason_of(status) == reason::OVERLOADED);
        refused.ok_or_else(|| "all commands were accepted".to_owned())
    })
    .await;
    let info = refused.get_details_error_info().expect("a reason");
    assert_eq!(info.metadata[reason::metadata::QUOTA], "commands_per_second");
    assert_eq!(info.metadata[reason::metadata::QUOTA_MAX], "1");
    assert!(info.metadata[reason::metadata::RETRY_AFTER_MS].parse::<u64>().is_ok_and(|ms| ms > 0));

    // Acquire a lock and open a session. While the tenant exceeds its rate limit, the timer that ends the
    // lock's lease must still fire, and the session's keep-alives must still be accepted.
    assert!(cluster.submit_reply("locks", "acquire backup ada 1000").await.starts_with("held "));
    let group = || "test/group".to_owned();
    let (leader, client, mut last_keep_alive, session) = wait::until("a session is open", || async {
        let leader = cluster.leader("group").await;
        let client = CommandsClient::new(cluster.channel(leader).await);
        let (sent_at, open) = (Instant::now(), OpenSessionRequest { group: group(), timeout_ms: 1_000 });
        let opened = client.clone().open_session(open).await.map_err(|status| status.to_string())?;
        Ok((leader, client, sent_at, opened.into_inner().session))
    })
    .await;
    let (start, mut ticks) = (Instant::now(), tokio::time::interval(KEEP_ALIVE_INTERVAL));
    while start.elapsed() < SESSION_TIMEOUT * SESSION_TIMEOUT_COUNT {
        ticks.tick().await;
        // It does not matter which of these commands are accepted.
        drop(cluster.submit_to(leader, "group", "add 1").await);
        let (sent_at, keep) =
            (Instant::now(), KeepSessionRequest { group: group(), session, answered_below: 0 });
        match client.clone().keep_session(keep).await {
            Ok(_) => last_keep_alive = sent_at,
            // The test machine stalled for longer than the session timeout.
            Err(_) if last_keep_alive.elapsed() >= SESSION_TIMEOUT => break,
            // The leadership has moved, or is moving.
            Err(refused)
                if [reason::NOT_LEADER, reason::OUTCOME_UNKNOWN].contains(&reason_of(&refused).as_str()) =>
            {
                break;
            }
            Err(refused) => panic!("keep-alives must never be rate limited: {refused:?}"),
        }
    }
    wait::until("the lock is released", || async {
        drop(cluster.submit_to(leader, "group", "add 1").await);
        match cluster.replica(leader, "locks").await?.timers_pending {
            0 => Ok(()),
            pending => Err(format!("{pending} timers are pending")),
        }
    })
    .await;
    let used = wait::until("the tenant's usage is reported", || async {
        let tenant = describe_tenant(&cluster);
        let is_known = tenant["commands_per_second"].is_u64();
        if is_known { Ok(tenant) } else { Err(tenant.to_string()) }
    })
    .await;
    assert_eq!(used["commands_per_second_max"], 1);
    wait::until("exactly one node exports the quota metrics", || async {
        let mut pages = String::new();
        for address in cluster.addresses() {
            pages.push_str(&send_request(&address, "GET /metrics", "", b"").await.body);
        }
        let shown: Vec<&str> =
            pages.lines().filter(|line| line.starts_with("quorate_tenant_quota_max{")).collect();
        let expected = "quorate_tenant_quota_max{tenant=\"test\",quota=\"commands_per_second\"} 1";
        let has_groups = pages.contains("quorate_tenant_quota_used{tenant=\"test\",quota=\"groups\"} 2\n");
        if shown == [expected] && has_groups { Ok(()) } else { Err(format!("{shown:?}")) }
    })
    .await;

    // Fuel use is known only after a command has run, so a tenant that overspends is refused until it has
    // paid off the debt.
    assert_eq!(cluster.quorate(&["tenant", "quota", "test", "--fuel-per-second", "1"]).code, 0);
    wait::until("the fuel quota is enforced", || async {
        let leader = cluster.leader("group").await;
        let submitted = cluster.submit_to(leader, "group", "add 1").await;
        let quota = submitted.as_ref().err().and_then(|refused| exceeded_quota(refused));
        if quota.as_deref() == Some("fuel_per_second") { Ok(()) } else { Err(format!("{submitted:?}")) }
    })
    .await;

    // The memory quota applies to the plugins' current memory. A tenant above it keeps running, but cannot
    // create another memory machine.
    assert_eq!(cluster.quorate(&["tenant", "quota", "test", "--plugin-memory-bytes", "1"]).code, 0);
    let refused = wait::until("the memory quota is enforced", || async {
        // Wake the group, because a hibernating group uses no memory.
        cluster.submit_reply("group", "add 1").await;
        let created = cluster.quorate(&["group", "create", "test/more", "--plugin", "test/counter@1"]);
        if created.code != 0 && error_code(&created) == reason::QUOTA_EXCEEDED {
            return Ok(created);
        }
        // The memory usage was not known yet, so undo the creation.
        drop(cluster.quorate(&["group", "delete", "test/more"]));
        Err(format!("{created:?}"))
    })
    .await;
    assert!(refused.stderr.contains("1 for plugin_memory_bytes"), "{refused:?}");
    cluster.query_reply("group", "get").await;
    cluster.create("names", "lock").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queue_over_storage_quota_can_be_drained_and_accepts_messages_after_quota_is_raised() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("queue").await;
    cluster.create("work", "queue").await;
    cluster.upload("faulty").await;
    cluster.create("memory", "faulty").await;
    assert_eq!(cluster.quorate(&["tenant", "create", "test"]).code, 0);
    let enqueue = async || cluster.submit_to(1, "work", "enqueue mails hello").await;
    let mut enqueued = 0;
    while enqueued < 3 {
        enqueue().await.expect("no quota is set yet");
        enqueued += 1;
    }
    let quota = |bytes| cluster.quorate(&["tenant", "quota", "test", "--stored-bytes", bytes]).code;
    assert_eq!(quota("1"), 0);
    let refused = wait::until("the group is full", || async {
        match enqueue().await {
            Ok(_) => Err("the message was accepted".to_owned()),
            Err(refused) => Ok(refused),
        }
    })
    .await;
    assert_eq!(reason_of(&refused), reason::QUOTA_EXCEEDED, "{refused:?}");
    assert!(refused.message().contains("1 for stored_bytes"), "{refused:?}");
    assert_eq!(quota_that_stops_growth(&cluster).await, "stored_bytes");
    // An exceeded quota must not fail the liveness probe.
    let address = cluster.node(1).address();
    let alive = send_request(address, "GET /healthz", "", b"").await;
    assert_eq!(alive.status, 200, "{alive:?}");

    // The queue keeps its messages and can be drained, although `dequeue` rewrites each message before `ack`
    // deletes it.
    let mut dequeued = 0;
    loop {
        let message = cluster.submit_reply("work", "dequeue mails 3600000").await;
        let Some((id, rest)) = message.split_once(' ') else { break };
        let (delivery, _) = rest.split_once(' ').expect("a delivery and a payload");
        assert_eq!(cluster.submit_reply("work", &format!("ack mails {id} {delivery}")).await, "ok");
        dequeued += 1;
    }
    assert!(dequeued >= enqueued, "{dequeued} of at least {enqueued}");
    assert!(enqueue().await.is_err(), "the empty queue still exceeds a quota of one byte");
    assert_eq!(quota("100000000"), 0);
    wait::until("the queue accepts messages again", || async {
        enqueue().await.map_err(|status| status.to_string())
    })
    .await;
}

/// Makes the memory machine `test/memory` grow until a quota prevents further growth, and returns the name of
/// that quota.
async fn quota_that_stops_growth(cluster: &Cluster) -> String {
    wait::until("the memory machine may not grow", || async {
        // A checkpoint releases the memory of the previous attempt.
        drop(cluster.quorate(&["group", "snapshot", "test/memory"]));
        let submitted = cluster.submit_to(1, "memory", "allocate 4000000").await;
        submitted
            .as_ref()
            .err()
            .and_then(|refused| exceeded_quota(refused))
            .ok_or_else(|| format!("{submitted:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_quota_stops_plugin_memory_growth_and_quotas_can_be_updated_individually() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("faulty").await;
    cluster.create("memory", "faulty").await;
    assert_eq!(cluster.quorate(&["tenant", "create", "test"]).code, 0);
    let quota = |options: &str| {
        let command = format!("tenant quota test {options}");
        cluster.quorate(&command.split(' ').collect::<Vec<_>>())
    };
    cluster.submit_reply("memory", "set before").await;
    assert_eq!(quota("--plugin-memory-bytes 1 --groups 5 --weight 200 --limit timers_max=300").code, 0);
    assert_eq!(quota_that_stops_growth(&cluster).await, "plugin_memory_bytes");
    assert_eq!(cluster.query_reply("memory", "get").await, "before");
    assert_eq!(
        cluster.submit_reply("memory", "set after").await,
        "ok",
        "this command needs no additional memory"
    );

    let updated = quota("--update --groups 6 --output json").json();
    assert_eq!((&updated["groups_max"], &updated["removed_quotas"]), (&json!(6), &json!({})));
    let removed = quota("--remove plugin-memory-bytes --output json").json();
    assert_eq!(removed["removed_quotas"], json!({"plugin_memory_bytes": 1}));
    for invalid in ["--update", "--remove nothing", "--remove groups --groups 1"] {
        assert_eq!(quota(invalid).code, 2, "{invalid}");
    }
    let replaced = quota("--watches 9").stdout;
    let removed: Vec<_> = replaced.lines().filter_map(|line| line.strip_prefix("removed:  ")).collect();
    assert_eq!(removed, ["groups (was 6)", "timers_max (was 300)", "weight (was 200)"]);
    wait::until("the machine may grow again", || async {
        cluster.submit_to(1, "memory", "allocate 4000000").await.map_err(|status| status.to_string())
    })
    .await;
}
