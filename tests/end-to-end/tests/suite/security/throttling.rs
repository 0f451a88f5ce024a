//! Tests that a busy tenant is throttled while a lightly loaded tenant is active.

use crate::load::long_deadline_client;
use futures::future::join_all;
use quorate_client::{Client, CreateGroupRequest, GroupLimits, Watched};
use quorate_end_to_end::{Cluster, Settings, plain_http::send_request, requests::reason_of, wait};
use quorate_proto::{
    reason,
    v1::{DeleteGroupRequest, groups_client::GroupsClient},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

const BUSY_GROUPS: [&str; 3] = ["busy/a", "busy/b", "busy/c"];
/// The fuel that each of the busy tenant's commands burns, which takes a few milliseconds.
const FUEL: u64 = 10_000_000;
/// The number of watches to open. It is high enough that throttling the tenant also throttles its
/// connections.
const WATCHES: usize = 70;

/// Submits commands that exhaust their fuel until `stop` is set. No command may be refused.
async fn burn_fuel(client: Client, group: &str, stop: Arc<AtomicBool>) {
    while !stop.load(Ordering::Relaxed) {
        client.submit(group, "spin").await.expect("the command traps, and is not refused");
    }
}

/// Returns the throttling metric of each tenant that is throttled on the first node.
async fn throttled_tenants(cluster: &Cluster) -> Vec<String> {
    let page = send_request(&cluster.addresses()[0], "GET /metrics", "", b"").await.body;
    page.lines().filter_map(|line| line.strip_prefix("quorate_tenant_gives_way")).map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn busy_tenant_is_throttled_without_losing_commands_or_events() {
    let cluster = Cluster::start().await;
    cluster.upload("faulty").await;
    cluster.create("modest", "faulty").await;
    let [client, watcher] =
        [(); 2].map(|()| long_deadline_client(cluster.addresses().iter().map(String::as_str)));
    for name in BUSY_GROUPS {
        let request = CreateGroupRequest {
            name: name.to_owned(),
            plugin: "test/faulty@1".to_owned(),
            limits: Some(GroupLimits { fuel_per_command: Some(FUEL), ..GroupLimits::default() }),
            ..CreateGroupRequest::default()
        };
        client.create_group(request).await.expect("the group is created");
    }
    let mut watches = Vec::new();
    for _ in 0..WATCHES {
        watches.push(watcher.watch(BUSY_GROUPS[0], ["news"]).await.expect("the watch opens"));
    }
    let stop = Arc::<AtomicBool>::default();
    let burners = BUSY_GROUPS.map(|group| tokio::spawn(burn_fuel(client.clone(), group, stop.clone())));

    wait::until("the busy tenant is throttled", || async {
        client.submit("test/modest", "time").await.expect("the command is applied");
        let tenants = throttled_tenants(&cluster).await;
        if tenants == ["{tenant=\"busy\"} 1"] { Ok(()) } else { Err(format!("{tenants:?}")) }
    })
    .await;
    client.submit(BUSY_GROUPS[0], "emit news first").await.expect("the command is applied");
    wait::until("the busy tenant is no longer throttled", || async {
        let tenants = throttled_tenants(&cluster).await;
        if tenants.is_empty() { Ok(()) } else { Err(format!("{tenants:?}")) }
    })
    .await;
    client.submit(BUSY_GROUPS[0], "emit news second").await.expect("the command is applied");

    stop.store(true, Ordering::Relaxed);
    join_all(burners).await.into_iter().for_each(|result| result.expect("all commands were answered"));
    for mut watch in watches {
        for payload in ["first", "second"] {
            let received = watch.next().await;
            assert!(
                matches!(&received, Some(Ok(Watched::Event(event))) if event.payload == payload),
                "{received:?}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn management_calls_are_limited_only_while_another_tenant_is_active() {
    /// The number of concurrent management calls: far more than the rate limit's burst plus what it admits
    /// within the calls' timeout.
    const CALLS: usize = 60;
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create("steady", "counter").await;
    let groups = GroupsClient::new(cluster.channel(1).await);
    let flood_refusal = async |name: &str| {
        cluster.submit_reply("steady", "add 1").await;
        let calls = (0..CALLS).map(|_| async {
            let mut request = tonic::Request::new(DeleteGroupRequest { name: name.to_owned(), purge: true });
            request.set_timeout(Duration::from_secs(1));
            groups.clone().delete(request).await.expect_err("there is no such group")
        });
        let errors = join_all(calls).await;
        let refused = errors.into_iter().filter(|error| error.message().contains("management calls"));
        refused.map(|error| reason_of(&error)).next()
    };
    let refused = wait::until("another tenant is rate-limited", || async {
        flood_refusal("busy/absent").await.ok_or_else(|| "all calls were admitted".to_owned())
    })
    .await;
    assert_eq!(refused, reason::OVERLOADED);
    assert_eq!(flood_refusal("test/absent").await, None, "the only active tenant is not rate-limited");
}
