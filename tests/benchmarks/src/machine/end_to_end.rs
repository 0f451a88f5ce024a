//! Measures throughput from a client through a one-node group with its log on disk. One node runs the
//! component, and another runs the same logic as native code.

use super::{Subject, Subjects, driver::commands};
use crate::table::{Goal, Table};
use futures::{StreamExt, stream::FuturesUnordered};
use quorate_api::{ApiServer, bind};
use quorate_client::{Client, ClientConfig, CreateGroupRequest};
use quorate_replica::ports::Plugin;
use quorate_runtime::{NodeConfig, PluginLoader, RunningNode};
use quorate_types::{NodeId, PluginDigest};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The number of commands in flight.
const IN_FLIGHT: usize = 512;
const COMMAND_BYTES: usize = 64;
/// The client's deadline for one request, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
const PATIENCE: Duration = Duration::from_secs(10);
/// This measurement runs twice as many rounds as the others, so that a disturbed round hardly affects the
/// median.
const ROUNDS_PER_ROUND: usize = 2;
const ROUNDS_MAX: usize = 40;
/// The initial rounds, which are not counted.
const ROUNDS_FIRST: usize = 2;

/// Loads native code in place of each plugin, by digest.
struct NativeLoader(Vec<(PluginDigest, Arc<dyn Plugin>)>);

impl PluginLoader for NativeLoader {
    fn load(&self, bytes: &[u8], _: quorate_types::ExecutionVersion) -> Result<Arc<dyn Plugin>, String> {
        let digest = PluginDigest::of(bytes);
        let known = self.0.iter().find(|(known, _)| *known == digest);
        known.map(|(_, plugin)| plugin.clone()).ok_or_else(|| "no native code for this plugin".to_owned())
    }
}

/// An in-process node that serves the API on a local port, with a client for it.
struct Served {
    client: Client,
    stop: CancellationToken,
    serving: JoinHandle<()>,
    _folder: TempDir,
}

impl Served {
    async fn start(loader: Option<Arc<dyn PluginLoader>>) -> Self {
        let listener = bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address").to_string();
        let folder = TempDir::new().expect("a temporary directory");
        let founders = vec![(NodeId(1), address.clone())];
        let config = NodeConfig::new("bench", NodeId(1), folder.path().join("data"), founders);
        let node = RunningNode::start_with(config, loader).await.expect("the node starts");
        let server = ApiServer::new(node.handle()).add_service(node.peer_service());
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let serving = tokio::spawn(async move {
            server.serve(listener, stopped, PATIENCE, node.shut_down()).await;
        });
        let config =
            ClientConfig { deadline: DEADLINE, pipeline_commands_max: IN_FLIGHT, ..ClientConfig::default() };
        let client = Client::lazy([address], config).expect("an address");
        Self { client, stop, serving, _folder: folder }
    }

    async fn create(&self, subject: &Subject) {
        let reference = format!("{}@1", name(subject));
        let uploaded = self.client.upload_plugin(&reference, subject.bytes.clone(), |_| {}).await;
        uploaded.expect("the plugin is published");
        let request =
            CreateGroupRequest { name: name(subject), plugin: reference, ..CreateGroupRequest::default() };
        self.client.create_group(request).await.expect("a group");
    }

    /// Pipelines commands for `time`, and returns the replies per second.
    async fn throughput(&self, subject: &Subject, time: Duration) -> f64 {
        let commands = commands(1_000, COMMAND_BYTES);
        let mut next = commands.iter().cycle();
        let mut pipeline = self.client.pipeline(&name(subject));
        let mut waiting = FuturesUnordered::new();
        let (begun, mut answered) = (Instant::now(), 0_u32);
        while begun.elapsed() < time {
            let command = next.next().expect("the cycle is infinite").clone();
            tokio::select! {
                biased;
                given = pipeline.submit(command) => waiting.push(given.expect("the pipeline accepts the command")),
                Some(answer) = waiting.next() => {
                    answer.expect("a reply");
                    answered += 1;
                }
            }
            while let Some(Some(answer)) = futures::FutureExt::now_or_never(waiting.next()) {
                answer.expect("a reply");
                answered += 1;
            }
        }
        let per_second = f64::from(answered) / begun.elapsed().as_secs_f64();
        while let Some(answer) = waiting.next().await {
            answer.expect("a reply");
        }
        pipeline.finish().await;
        per_second
    }

    async fn stop(self) {
        self.stop.cancel();
        self.serving.await.expect("the server task does not panic");
    }
}

/// Returns the name of the subject's plugin and group.
fn name(subject: &Subject) -> String {
    format!("bench/{}", subject.name.replace(' ', "-"))
}

pub(super) async fn measure(subjects: &Subjects, rounds: u32, load_ms: u64) -> Table {
    let cases = [
        (&subjects.memory, Goal::RatioAtLeast(0.9)),
        (&subjects.store, Goal::RatioAtLeast(0.95)),
        (&subjects.floor, Goal::None),
    ];
    let natives = cases.map(|(subject, _)| (subject.component.digest(), subject.native.clone())).to_vec();
    let nodes = [Served::start(Some(Arc::new(NativeLoader(natives)))).await, Served::start(None).await];
    for node in &nodes {
        for (subject, _) in cases {
            node.create(subject).await;
        }
    }
    let head = ["commands/s", "native", "component", "vs. native", "goal"];
    let mut table = Table::new("End to end, with a one-node group and its log on disk", &head);
    for (subject, goal) in cases {
        let mut ratios = Vec::new();
        let mut best = [0.0_f64; 2];
        for number in 0..ROUNDS_FIRST + (rounds as usize * ROUNDS_PER_ROUND).clamp(1, ROUNDS_MAX) {
            let mut round = [0.0; 2];
            // Alternate which node goes first.
            for turn in 0..2 {
                let which = (number + turn) % 2;
                round[which] = nodes[which].throughput(subject, Duration::from_millis(load_ms)).await;
            }
            if number < ROUNDS_FIRST {
                continue;
            }
            best = [best[0].max(round[0]), best[1].max(round[1])];
            ratios.push(round[1] / round[0]);
        }
        ratios.sort_by(f64::total_cmp);
        let ratio = ratios[ratios.len() / 2];
        let what = format!("{}, {COMMAND_BYTES} B, {IN_FLIGHT} in flight", subject.name);
        let shown = format!("{ratio:.2}");
        table.row_with([what, format!("{:.0}", best[0]), format!("{:.0}", best[1])], ratio, shown, goal);
    }
    for node in nodes {
        node.stop().await;
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_node_takes_the_floor_and_answers_its_commands() {
        let (floor, node) = (Subjects::new().floor, Served::start(None).await);
        node.create(&floor).await;
        let submitted = node.client.submit(&name(&floor), commands(1, COMMAND_BYTES).remove(0)).await;
        assert_eq!(submitted.expect("answered").outcome, quorate_client::Outcome::Reply(vec![0; 8].into()));
        node.stop().await;
    }
}
