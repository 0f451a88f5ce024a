//! Tests of a node as an OS process: standard streams, signals and resource limits.

use quorate_end_to_end::{Cluster, Settings, binary, component, damage, memory, wait};
use quorate_proto::v1::{NodeStatusRequest, nodes_client::NodesClient};
use std::{
    fs::{self, File},
    io::{BufRead, BufReader, Read},
    net::TcpStream,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

/// The time that an idle node may take to exit. It is less than the ten seconds after which shutdown is
/// forced.
const EXIT_TIMEOUT: Duration = Duration::from_secs(8);

/// A node process that the test spawns itself. It is killed on drop.
struct NodeProcess {
    cluster: Cluster,
    process: Child,
}

impl NodeProcess {
    /// Starts a single-node cluster by running `line` in a shell. In `line`, `{quorate}` stands for the
    /// binary, and `{serve}` for its arguments.
    fn spawn(line: &str, stdin: Stdio, stderr: Stdio) -> Self {
        Self::spawn_with_config("", line, stdin, stderr)
    }

    /// Like `spawn`, but adds `configuration` to the node's configuration file.
    fn spawn_with_config(configuration: &str, line: &str, stdin: Stdio, stderr: Stdio) -> Self {
        let configuration = configuration.to_owned();
        let cluster = Cluster::prepare(&Settings { nodes: 1, configuration, ..Settings::default() });
        let serve = format!("serve --config {}", cluster.node(1).config_file().display());
        let line = line.replace("{quorate}", &binary().display().to_string()).replace("{serve}", &serve);
        let mut shell = Command::new("sh");
        let shell =
            shell.args(["-c", &format!("exec {line}")]).stdin(stdin).stdout(Stdio::null()).stderr(stderr);
        let process = shell.spawn().expect("the shell starts");
        Self { cluster, process }
    }

    async fn wait_until_registered(&self) {
        wait::until("the node responds", || async {
            let mut client = NodesClient::new(self.cluster.channel(1).await);
            let status =
                client.status(NodeStatusRequest::default()).await.map_err(|status| status.to_string())?;
            if status.into_inner().registered { Ok(()) } else { Err("the node is not registered".to_owned()) }
        })
        .await;
    }

    /// Submits a command to a group, retrying until it is applied.
    async fn submit_with_retry(&self, group: &str, command: &str) {
        wait::until("the command is applied", || async {
            let submitted = self.cluster.submit_to(1, group, command).await;
            submitted.map(|_| ()).map_err(|status| status.to_string())
        })
        .await;
    }

    fn signal(&self, name: &str) {
        let sent = Command::new("kill").args(["-s", name, &self.process.id().to_string()]).status();
        assert!(sent.is_ok_and(|status| status.success()), "cannot send the signal");
    }

    /// Waits for the process to exit, and returns its exit code, or -1 if a signal killed it.
    async fn wait_for_exit(&mut self) -> i32 {
        let process = &mut self.process;
        let exit_code = async {
            loop {
                if let Some(status) = process.try_wait().expect("the process can be polled") {
                    return status.code().unwrap_or(-1);
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(wait::WAIT_TIMEOUT, exit_code).await.expect("the process exits")
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test]
async fn node_survives_closed_log_pipe() {
    let mut node = NodeProcess::spawn("{quorate} --log debug {serve}", Stdio::null(), Stdio::piped());
    let mut log = BufReader::new(node.process.stderr.take().expect("piped"));
    log.read_line(&mut String::new()).expect("the node logs a line");
    drop(log);
    node.wait_until_registered().await;
    node.signal("TERM");
    assert_eq!(node.wait_for_exit().await, 0);
}

#[tokio::test]
async fn node_survives_blocked_log_pipe_and_full_log_device() {
    let full = File::options().write(true).open("/dev/full").expect("/dev/full exists on Linux");
    for stderr in [Stdio::piped(), Stdio::from(full)] {
        // Trace logging writes far more than a pipe can buffer.
        let mut node = NodeProcess::spawn("{quorate} --log trace {serve}", Stdio::null(), stderr);
        node.wait_until_registered().await;
        node.signal("TERM");
        assert_eq!(node.wait_for_exit().await, 0);
    }
}

#[tokio::test]
async fn node_survives_closed_stdout_and_stderr() {
    let mut node = NodeProcess::spawn("{quorate} {serve} >&- 2>&-", Stdio::null(), Stdio::null());
    node.wait_until_registered().await;
    node.signal("TERM");
    assert_eq!(node.wait_for_exit().await, 0);
}

#[tokio::test]
async fn sighup_stops_node_gracefully_unless_ignored() {
    // The tests may run under `nohup`, and the node would inherit the ignored signal.
    let line = "env --default-signal=HUP {quorate} {serve}";
    let mut node = NodeProcess::spawn(line, Stdio::null(), Stdio::piped());
    node.wait_until_registered().await;
    node.signal("HUP");
    assert_eq!(node.wait_for_exit().await, 0);
    let mut log = String::new();
    node.process.stderr.take().expect("piped").read_to_string(&mut log).expect("text");
    assert!(log.contains("SIGHUP") && log.contains("node stopped"), "{log}");

    let mut node = NodeProcess::spawn("nohup {quorate} {serve}", Stdio::null(), Stdio::null());
    node.wait_until_registered().await;
    node.signal("HUP");
    node.wait_until_registered().await;
    node.signal("TERM");
    assert_eq!(node.wait_for_exit().await, 0);
}

#[tokio::test]
async fn open_stdin_does_not_delay_shutdown() {
    let mut node = NodeProcess::spawn("{quorate} {serve} --stop-with-input", Stdio::piped(), Stdio::null());
    node.wait_until_registered().await;
    node.signal("TERM");
    assert!(
        tokio::time::timeout(EXIT_TIMEOUT, node.wait_for_exit()).await.is_ok_and(|code| code == 0),
        "the node is waiting for its stdin to close"
    );
}

#[tokio::test]
async fn idle_connections_exceeding_file_descriptor_limit_do_not_block_clients_or_disk_writes() {
    let line = "sh -c 'ulimit -n 256 && exec {quorate} {serve}'";
    let node = NodeProcess::spawn(line, Stdio::null(), Stdio::null());
    node.wait_until_registered().await;
    node.cluster.upload("kv").await;
    node.cluster.create("pairs", "kv").await;
    let address = node.cluster.node(1).address();
    // The test keeps its sockets open, even those that the node evicts or refuses.
    let idle_connections: Vec<_> = (0..400).map(|_| TcpStream::connect(address)).collect();
    node.wait_until_registered().await;

    let log_files = || damage::files(&node.cluster.node(1).data_directory().join("raft"), ".segment");
    let before = log_files();
    let large = format!("put large {}", "x".repeat(1_000_000));
    // Write until the log needs a new segment file.
    while log_files() == before {
        node.submit_with_retry("pairs", &large).await;
    }
    node.submit_with_retry("pairs", "put small x").await;
    drop(idle_connections);
}

#[tokio::test]
async fn compilation_memory_is_released() {
    let mut cluster = Cluster::prepare(&Settings { nodes: 1, ..Settings::default() });
    // Use an empty compilation cache, not the one that other tests have filled.
    let compiled = cluster.node(1).directory().join("compiled");
    cluster.node_mut(1).set_environment([("QUORATE_COMPILED", compiled.into())]);
    cluster.node_mut(1).start();
    cluster.ready().await;
    let process = cluster.node(1).process().expect("the node is running");
    let before = memory::anonymous_bytes(process);
    cluster.upload("kv").await;
    wait::until("the compiler's threads return their memory", async || {
        let grown = memory::anonymous_bytes(process).saturating_sub(before);
        if grown < 6 << 20 { Ok(()) } else { Err(format!("{grown} bytes more")) }
    })
    .await;
}

/// Returns the CPU time that a process has used, over all cores.
fn cpu_time(process: u32) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("the process is running");
    // The process name may contain spaces. User and system time are the 12th and 13th fields after it.
    let (_, fields) = stat.rsplit_once(')').expect("a name in parentheses");
    let ticks = fields.split_whitespace().skip(11).take(2);
    let hundredths: u64 = ticks.map(|ticks| ticks.parse::<u64>().expect("a number")).sum();
    Duration::from_millis(10 * hundredths)
}

/// Sets the soft limit on open files of a running node. Files that are already open stay open.
fn limit_open_files(node: &quorate_end_to_end::Node, files: &str) {
    let process = node.process().expect("the node is running").to_string();
    let limited = Command::new("prlimit").args(["--pid", &process, &format!("--nofile={files}:")]).status();
    assert!(limited.is_ok_and(|status| status.success()), "the limit cannot be set");
}

#[tokio::test]
async fn node_out_of_file_descriptors_transfers_leadership_and_recovers() {
    let cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "1");
    let leader = cluster.leader("count").await;
    let other = leader % 3 + 1;

    limit_open_files(cluster.node(leader), "16");
    let process = cluster.node(leader).process().expect("the node is running");
    let (start, used_before) = (Instant::now(), cpu_time(process));
    // The port is still open, but the node cannot accept the connection.
    let client = TcpStream::connect(cluster.node(leader).address()).expect("the node is listening");
    wait::until("another node leads", || async {
        let replica = cluster.replica(other, "count").await?;
        let has_new_leader = ![0, leader].contains(&replica.leader_node);
        if has_new_leader { Ok(()) } else { Err(format!("node {} leads", replica.leader_node)) }
    })
    .await;
    cluster.wait_for_log(leader, "client connections are being refused").await;
    let (elapsed, used) = (start.elapsed(), cpu_time(process) - used_before);
    // Retrying a failing `accept` in a tight loop would keep a core busy.
    assert!(used < elapsed / 2, "the node used {used:?} of CPU time in {elapsed:?}");
    wait::until("the group accepts commands again", || async {
        let new_leader = cluster.replica(other, "count").await?.leader_node;
        if [0, leader].contains(&new_leader) {
            return Err(format!("node {new_leader} leads"));
        }
        cluster.submit_to(new_leader, "count", "add 1").await.map_err(|status| status.to_string())
    })
    .await;

    limit_open_files(cluster.node(leader), "1024");
    drop(client);
    cluster.ready().await;
    cluster.assert_replicas_converge("count").await;
}

#[test]
fn plugin_check_under_address_space_limit_succeeds_or_names_remedy() {
    let check = |kibibytes: u64| {
        let (quorate, plugin) = (binary(), component("kv"));
        let check = format!("{} plugin check {}", quorate.display(), plugin.display());
        let line = format!("ulimit -v {kibibytes} && exec {check}");
        let checked = Command::new("sh").args(["-c", &line]).output().expect("the shell starts");
        (checked.status.success(), String::from_utf8_lossy(&checked.stderr).into_owned())
    };
    let (succeeded, stderr) = check(60_000_000);
    assert!(succeeded, "{stderr}");
    let (succeeded, stderr) = check(10_000_000);
    assert!(!succeeded && stderr.contains("`ulimit -v unlimited`"), "{stderr}");
}

#[tokio::test]
async fn node_under_address_space_limit_names_setting_to_lower() {
    let line = "sh -c 'ulimit -v 60000000 && exec {quorate} {serve}'";
    let explicit = "[limits]\nplugin_instances_max = 2000\n";
    let mut refused = NodeProcess::spawn_with_config(explicit, line, Stdio::null(), Stdio::piped());
    assert_eq!(refused.wait_for_exit().await, 2);
    let mut log = String::new();
    refused.process.stderr.take().expect("piped").read_to_string(&mut log).expect("text");
    assert!(log.contains("`ulimit -v unlimited`") && log.contains("plugin_instances_max"), "{log}");

    let fewer = "[limits]\nplugin_instances_max = 16\n";
    let node = NodeProcess::spawn_with_config(fewer, line, Stdio::null(), Stdio::null());
    node.wait_until_registered().await;
    node.cluster.upload("counter").await;
    node.cluster.create("count", "counter").await;
    node.submit_with_retry("count", "add 1").await;
}

#[tokio::test]
async fn default_node_serves_in_512_gib_of_address_space() {
    let line = format!("sh -c 'ulimit -v {} && exec {{quorate}} {{serve}}'", 512_u64 << 20);
    let mut node = NodeProcess::spawn(&line, Stdio::null(), Stdio::piped());
    node.wait_until_registered().await;
    node.cluster.upload("counter").await;
    node.cluster.create("count", "counter").await;
    node.submit_with_retry("count", "add 1").await;
    node.signal("TERM");
    assert_eq!(node.wait_for_exit().await, 0);
    let mut log = String::new();
    node.process.stderr.take().expect("piped").read_to_string(&mut log).expect("text");
    assert!(log.contains("plugin_instances_max is lowered from 2000 to "), "{log}");
}
