//! The noisy neighbor: a tenant that generates as much load as it can.
//!
//! Its clients run on low-priority threads. They share a machine with the nodes, and would otherwise take CPU
//! time from the measured tenant that remote clients would not.

use super::{load::Load, runtimes};
use quorate_client::{Client, ClientConfig, CreateGroupRequest};
use quorate_end_to_end::component;
use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{runtime::Runtime, task::JoinSet};

/// The client's deadline for one command, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
/// The number of callers per group. Each waits for a reply before its next command.
const CALLERS: usize = 4;
/// The size of each value that the snapshot workload writes. Each group's state has `VALUES` of them.
const VALUE_BYTES: usize = 32 << 10;
const VALUES: usize = 64;
const WATCHES: usize = 1_000;
const MANAGEMENT_CONNECTIONS: usize = 32;
/// The maximum number of pending timers per group.
const TIMERS: u64 = 64;

/// The noisy neighbor's groups, and the runtime on which its clients run.
pub(super) struct BusyTenant {
    runtime: Runtime,
    client: Client,
    addresses: Vec<String>,
    /// The names of the `kv` groups. `faulty` has the groups that trap, burn fuel and set timers.
    kv_groups: Arc<[String]>,
    faulty: Arc<[String]>,
    uploads: Arc<AtomicU64>,
}

/// A running workload.
pub(super) struct RunningLoad {
    calls: JoinSet<()>,
    completed: Arc<AtomicU64>,
}

impl RunningLoad {
    /// Returns the number of calls completed so far.
    pub(super) fn completed(&self) -> u64 {
        self.completed.load(Ordering::Relaxed)
    }

    /// Stops the workload.
    pub(super) async fn stop(mut self) {
        self.calls.shutdown().await;
    }
}

impl BusyTenant {
    /// Creates `groups` groups, half with the `kv` plugin and half with `faulty`.
    pub(super) async fn start(addresses: Vec<String>, groups: usize) -> Self {
        let runtime = runtimes::low_priority();
        let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
        let client = Client::lazy(addresses.clone(), config).expect("valid addresses");
        let group_names =
            |kind: &str| (0..groups / 2).map(|number| format!("busy/{kind}-{number}")).collect();
        let busy = Self {
            runtime,
            client,
            addresses,
            kv_groups: group_names("pairs"),
            faulty: group_names("faulty"),
            uploads: Arc::default(),
        };
        let mut creating = JoinSet::new();
        for (groups, plugin) in [(&busy.kv_groups, "test/kv@1"), (&busy.faulty, "test/faulty@1")] {
            let (client, groups) = (busy.client.clone(), groups.clone());
            let create = async move {
                for name in groups.iter() {
                    let request = CreateGroupRequest {
                        name: name.clone(),
                        plugin: plugin.to_owned(),
                        ..CreateGroupRequest::default()
                    };
                    client.create_group(request).await.expect("the group is created");
                }
            };
            creating.spawn_on(create, busy.runtime.handle());
        }
        creating.join_all().await;
        busy
    }

    /// Shuts down the client threads.
    pub(super) fn shut_down(self) {
        self.runtime.shutdown_background();
    }

    /// Starts a workload, which runs as fast as the nodes allow.
    pub(super) async fn start_load(&self, load: Load) -> RunningLoad {
        let mut work = RunningLoad { calls: JoinSet::new(), completed: Arc::default() };
        match load {
            Load::Commands => self.submit(&mut work, &self.kv_groups, |number| {
                format!("put key-{} {}", number % 1_000, "v".repeat(256))
            }),
            Load::Traps => self.submit(&mut work, &self.faulty, |_| "trap".to_owned()),
            Load::Fuel => self.submit(&mut work, &self.faulty, |_| "spin".to_owned()),
            Load::Snapshots => {
                self.submit(&mut work, &self.kv_groups, |number| {
                    format!("put large-{} {}", number % VALUES, "v".repeat(VALUE_BYTES))
                });
                self.spawn_loops(&mut work, &self.kv_groups, 1, |client, group, _| async move {
                    drop(client.snapshot_group(&group).await);
                });
            }
            Load::Uploads => self.upload(&mut work),
            Load::Management => self.manage(&mut work),
            Load::Timers => {
                self.submit_to_faulty_groups("on-timer allocate 1000").await;
                self.submit(&mut work, &self.faulty, |number| {
                    format!("set-timer {} 10", u64::try_from(number).unwrap_or_default() % TIMERS)
                });
            }
            Load::Watches => {
                self.submit(&mut work, &self.faulty, |_| format!("emit news {}", "x".repeat(256)));
                self.watch(&mut work);
            }
        }
        work
    }

    /// Waits until the `faulty` groups have worked off their backlog.
    pub(super) async fn wait_until_idle(&self) {
        self.submit_to_faulty_groups("time").await;
    }

    async fn submit_to_faulty_groups(&self, command: &'static str) {
        let mut settling = JoinSet::new();
        for group in self.faulty.iter() {
            let (client, group) = (self.client.clone(), group.clone());
            let settle = async move {
                // The reply comes only after all queued commands have been applied.
                while client.submit(&group, command).await.is_err() {}
            };
            settling.spawn_on(settle, self.runtime.handle());
        }
        settling.join_all().await;
    }

    /// Spawns `callers` tasks per group, each of which runs `call` in a loop.
    fn spawn_loops<F: Future<Output = ()> + Send + 'static>(
        &self,
        work: &mut RunningLoad,
        groups: &[String],
        callers: usize,
        call: impl Fn(Client, String, usize) -> F + Copy + Send + Sync + 'static,
    ) {
        for (index, group) in groups.iter().cycle().take(groups.len() * callers).enumerate() {
            let (client, group, completed) = (self.client.clone(), group.clone(), work.completed.clone());
            let calls = async move {
                for number in 0..usize::MAX {
                    call(client.clone(), group.clone(), index + number).await;
                    completed.fetch_add(1, Ordering::Relaxed);
                }
            };
            work.calls.spawn_on(calls, self.runtime.handle());
        }
    }

    fn submit(
        &self,
        work: &mut RunningLoad,
        groups: &[String],
        command: impl Fn(usize) -> String + Copy + Send + Sync + 'static,
    ) {
        // The client retries on overload. Other errors are ignored, and the loop continues.
        self.spawn_loops(work, groups, CALLERS, move |client, group, number| async move {
            drop(client.submit(&group, command(number)).await);
        });
    }

    /// Uploads plugins in a loop. Each has a new digest, so that the node must compile it.
    fn upload(&self, work: &mut RunningLoad) {
        let plugin = fs::read(component("kv")).expect("the component can be read");
        for _ in 0..CALLERS {
            let (client, uploads, plugin) = (self.client.clone(), self.uploads.clone(), plugin.clone());
            let completed = work.completed.clone();
            let calls = async move {
                loop {
                    let number = uploads.fetch_add(1, Ordering::Relaxed);
                    let bytes = [&plugin, &custom_section(number)[..]].concat();
                    drop(client.upload_plugin(&format!("busy/copy@{number}"), bytes, |_| {}).await);
                    completed.fetch_add(1, Ordering::Relaxed);
                }
            };
            work.calls.spawn_on(calls, self.runtime.handle());
        }
    }

    /// Creates, lists and deletes groups in a loop. The connections are spread over the nodes.
    fn manage(&self, work: &mut RunningLoad) {
        for (number, address) in self.addresses.iter().cycle().take(MANAGEMENT_CONNECTIONS).enumerate() {
            let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
            let client = Client::lazy([address.clone()], config).expect("an address");
            let (name, completed) = (format!("busy/temporary-{number}"), work.completed.clone());
            let request = CreateGroupRequest {
                name: name.clone(),
                plugin: "test/kv@1".to_owned(),
                ..CreateGroupRequest::default()
            };
            let calls = async move {
                let count = |succeeded: bool| completed.fetch_add(succeeded.into(), Ordering::Relaxed);
                loop {
                    count(client.create_group(request.clone()).await.is_ok());
                    count(client.list_groups(Some("busy")).await.is_ok());
                    count(client.purge_group(&name).await.is_ok());
                }
            };
            work.calls.spawn_on(calls, self.runtime.handle());
        }
    }

    fn watch(&self, work: &mut RunningLoad) {
        for group in self.faulty.iter().cycle().take(WATCHES) {
            let (client, group) = (self.client.clone(), group.clone());
            let watch = async move {
                while let Ok(mut events) = client.watch(&group, ["news"]).await {
                    while let Some(Ok(_)) = futures::StreamExt::next(&mut events).await {}
                }
            };
            work.calls.spawn_on(watch, self.runtime.handle());
        }
    }
}

/// Returns a WebAssembly custom section that gives the same code a distinct digest.
fn custom_section(number: u64) -> Vec<u8> {
    const NAME: &[u8] = b"copy";
    let content = [&[4], NAME, &number.to_le_bytes()].concat();
    [vec![0, u8::try_from(content.len()).expect("the section is short")], content].concat()
}
