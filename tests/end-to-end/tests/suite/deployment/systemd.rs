//! Tests of the notifications that a node and a gateway send to systemd, received on a mock socket.

use quorate_end_to_end::{Cluster, Settings, binary, wait};
use std::{
    ffi::OsString,
    net::{TcpListener, TcpStream},
    os::unix::net::UnixDatagram,
    path::Path,
    process::{Command, Stdio},
    thread,
    time::Instant,
};

/// The receiving end of `NOTIFY_SOCKET`.
struct Systemd {
    socket: UnixDatagram,
    environment: [(&'static str, OsString); 2],
}

impl Systemd {
    fn listen(directory: &Path) -> Self {
        let path = directory.join("notify");
        let socket = UnixDatagram::bind(&path).expect("a socket");
        socket.set_read_timeout(Some(wait::WAIT_TIMEOUT)).expect("a timeout");
        Self { socket, environment: [("NOTIFY_SOCKET", path.into()), ("WATCHDOG_USEC", "400000".into())] }
    }

    /// Waits for an assignment and returns all assignments received since the last call.
    fn wait_for(&self, wanted: &str) -> Vec<String> {
        let (mut received, mut buffer) = (Vec::new(), [0; 4096]);
        let deadline = Instant::now() + wait::WAIT_TIMEOUT;
        while !received.iter().any(|assignment| assignment == wanted) {
            assert!(Instant::now() < deadline, "no {wanted}");
            let length = self.socket.recv(&mut buffer).unwrap_or_else(|error| panic!("no {wanted}: {error}"));
            received.extend(String::from_utf8_lossy(&buffer[..length]).lines().map(str::to_owned));
        }
        received
    }

    fn receives_keep_alives(&self) {
        for _ in 0..3 {
            assert_eq!(self.wait_for("WATCHDOG=1"), ["WATCHDOG=1"]);
        }
    }
}

#[test]
fn idle_node_without_peers_sends_ready_watchdog_and_stopping_notifications() {
    let mut cluster = Cluster::prepare(&Settings::default());
    let systemd = Systemd::listen(cluster.directory());
    let node = cluster.node_mut(1);
    node.set_environment(systemd.environment.clone());
    node.start();

    let starting = systemd.wait_for("READY=1");
    assert!(starting.iter().any(|assignment| assignment.starts_with("EXTEND_TIMEOUT_USEC=")), "{starting:?}");
    TcpStream::connect(node.address()).expect("a ready node listens");
    systemd.receives_keep_alives();

    // The socket's queue is short, so it is drained while the node stops.
    thread::scope(|scope| {
        scope.spawn(|| systemd.wait_for("STOPPING=1"));
        assert!(node.terminate().success());
    });
}

#[test]
fn gateway_without_cluster_sends_ready_watchdog_and_stopping_notifications() {
    // The gateway also listens 1000 ports higher. No other test uses either range.
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let port = (13_000..13_500).find(|port| is_free(*port) && is_free(port + 1000)).expect("a free port");
    // Reserves an address at which no node is started.
    let cluster = Cluster::prepare(&Settings::default());
    let systemd = Systemd::listen(cluster.directory());
    let mut gateway = Command::new(binary().with_file_name("quorate-nacos"))
        .args(["--server", cluster.node(1).address(), "--listen", &format!("127.0.0.1:{port}")])
        .args(["--stop-with-input", "--log", "error"])
        .envs(systemd.environment.clone())
        .stdin(Stdio::piped())
        .spawn()
        .expect("the gateway starts");
    systemd.wait_for("READY=1");
    systemd.receives_keep_alives();
    drop(gateway.stdin.take());
    systemd.wait_for("STOPPING=1");
    assert!(gateway.wait().expect("the gateway exits").success());
}
