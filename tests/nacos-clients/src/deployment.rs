//! Starts and controls a local cluster with Nacos gateways, and sends HTTP requests to them.

use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_cluster::{Cluster, Settings};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::{env, process};

/// The start of the gateways' HTTP port range, which overlaps neither the ports of test clusters nor the
/// ephemeral ports. The gRPC ports follow this range.
const FIRST_PORT: u16 = 28_000;
const PORT_COUNT: u16 = 1_000;

/// A local cluster with Nacos gateways, each in its own process.
#[derive(Debug)]
pub struct Deployment {
    // Declared before `cluster`, so that the gateways are dropped first.
    gateways: Vec<Gateway>,
    /// The Quorate cluster behind the gateways.
    pub cluster: Cluster,
}

#[derive(Debug)]
struct Gateway {
    process: Child,
    port: u16,
    _claim: UdpSocket,
    log: PathBuf,
    /// Command-line arguments in addition to the common ones.
    arguments: Vec<String>,
}

/// Returns the path of the `quorate` binary that was built for these tests.
pub(crate) fn binary() -> PathBuf {
    env::var_os("QUORATE_BINARY").expect("these tests are run by `cargo xtask test`").into()
}

/// Returns the path of `quorate-nacos`, which is in the same directory as `quorate`.
fn gateway_binary() -> PathBuf {
    binary().with_file_name("quorate-nacos")
}

/// Returns a free port whose gRPC port, 1,000 above it, is free too. The UDP socket reserves it against
/// concurrent tests, even while the gateway is down.
#[must_use]
pub fn claim_port() -> (u16, UdpSocket) {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let offset = u16::try_from(process::id() * 7 % u32::from(PORT_COUNT)).expect("the offset fits in a u16");
    loop {
        let port = FIRST_PORT + (offset + NEXT.fetch_add(1, Ordering::Relaxed)) % PORT_COUNT;
        let is_free = |port| TcpListener::bind(("127.0.0.1", port)).is_ok();
        if let Ok(claim) = UdpSocket::bind(("127.0.0.1", port))
            && is_free(port)
            && is_free(port + 1000)
        {
            return (port, claim);
        }
    }
}

impl Deployment {
    /// Starts three nodes and the given number of gateways.
    ///
    /// # Panics
    /// If they do not become ready.
    pub async fn start(gateways: usize) -> Self {
        let mut deployment = Self::start_nodes().await;
        deployment.add_gateways(&vec![&[][..]; gateways]).await;
        deployment
    }

    /// Starts three nodes without a gateway.
    ///
    /// # Panics
    /// If they do not become ready.
    pub async fn start_nodes() -> Self {
        Self::start_cluster(&Settings::default()).await
    }

    /// Starts one node without a gateway.
    ///
    /// # Panics
    /// If it does not become ready.
    pub async fn start_node() -> Self {
        Self::start_cluster(&Settings { nodes: 1, ..Settings::default() }).await
    }

    async fn start_cluster(settings: &Settings) -> Self {
        let mut cluster =
            Cluster::prepare("nacos", &binary(), settings).unwrap_or_else(|error| panic!("{error}"));
        cluster.start_initial_nodes().unwrap_or_else(|error| panic!("{error}"));
        cluster.ready().await.unwrap_or_else(|error| panic!("{error}"));
        Self { gateways: Vec::new(), cluster }
    }

    /// Starts one gateway for each list of extra arguments, concurrently.
    ///
    /// # Panics
    /// If they do not become ready.
    pub async fn add_gateways(&mut self, extra_arguments: &[&[&str]]) {
        let first = self.gateways.len();
        for arguments in extra_arguments {
            self.spawn_gateway(arguments);
        }
        for gateway in &self.gateways[first..] {
            self.wait_until_ready(gateway.port).await;
        }
    }

    /// Starts a gateway without waiting for it, and returns its HTTP port.
    pub fn spawn_gateway(&mut self, arguments: &[&str]) -> u16 {
        let (port, claim) = claim_port();
        let log = self.cluster.directory().join(format!("gateway-{port}.log"));
        let arguments: Vec<String> = arguments.iter().map(|&argument| argument.to_owned()).collect();
        let process = self.start_gateway(port, &log, &arguments);
        self.gateways.push(Gateway { process, port, _claim: claim, log, arguments });
        port
    }

    fn start_gateway(&self, port: u16, log: &Path, arguments: &[String]) -> Child {
        let file = File::options().create(true).append(true).open(log).expect("a log");
        Command::new(gateway_binary())
            .args(["--stop-with-input", "--check-network", "127.0.0.0/8"])
            .args(["--server", &self.cluster.addresses().join(",")])
            .args(["--listen", &format!("127.0.0.1:{port}")])
            .args(arguments)
            .stdin(Stdio::piped())
            .stderr(file)
            .spawn()
            .expect("the gateway starts")
    }

    /// Waits for the gateway with this HTTP port.
    ///
    /// # Panics
    /// If it does not become ready.
    pub async fn wait_until_ready(&self, port: u16) {
        let ready = wait::until("the gateway is ready", WAIT_TIMEOUT, async || {
            let (status, body) = http_request(port, "GET", "/nacos/v1/console/health/readiness")?;
            if status == 200 { Ok(()) } else { Err(body) }
        });
        ready.await.unwrap_or_else(|error| panic!("{error}\n{}", self.logs()));
    }

    /// Kills a gateway and restarts it on the same port.
    ///
    /// # Panics
    /// If it does not become ready.
    pub async fn restart_gateway(&mut self, gateway: usize) {
        self.kill_gateway(gateway);
        let Gateway { port, log, arguments, .. } = &self.gateways[gateway];
        let (port, process) = (*port, self.start_gateway(*port, log, arguments));
        self.gateways[gateway].process = process;
        self.wait_until_ready(port).await;
    }

    /// Returns the concatenated logs of all gateways.
    #[must_use]
    pub fn logs(&self) -> String {
        self.gateways.iter().map(|gateway| fs::read_to_string(&gateway.log).unwrap_or_default()).collect()
    }

    /// Returns a gateway's process ID.
    #[must_use]
    pub fn process_id(&self, gateway: usize) -> u32 {
        self.gateways[gateway].process.id()
    }

    /// Returns a gateway's HTTP port.
    #[must_use]
    pub fn port(&self, gateway: usize) -> u16 {
        self.gateways[gateway].port
    }

    /// Runs `quorate-nacos import` from the server `from` into `tenant`, and returns its standard output.
    ///
    /// # Panics
    /// If the import fails.
    #[must_use]
    pub fn import(&self, tenant: &str, from: &str) -> String {
        let output = self.run_nacos_command(&["--tenant", tenant, "import", from]);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Runs a `quorate-nacos` command against this cluster.
    ///
    /// # Panics
    /// If it cannot be started.
    #[must_use]
    pub fn run_nacos_command(&self, arguments: &[&str]) -> Output {
        let servers = self.cluster.addresses().join(",");
        Command::new(gateway_binary())
            .args(["--server", &servers])
            .args(arguments)
            .output()
            .expect("the gateway starts")
    }

    /// Sends a signal, such as `STOP`, to a gateway.
    ///
    /// # Panics
    /// If it cannot be sent.
    pub fn signal_gateway(&self, gateway: usize, signal: &str) {
        let kill = format!("kill -{signal} {}", self.gateways[gateway].process.id());
        assert!(Command::new("sh").args(["-c", &kill]).status().expect("a shell").success());
    }

    /// Stops a gateway gracefully, and waits for it to exit.
    ///
    /// # Panics
    /// If it exits with an error.
    pub fn stop_gateway(&mut self, gateway: usize) {
        let process = &mut self.gateways[gateway].process;
        drop(process.stdin.take());
        let status = process.wait().expect("an exit status");
        assert!(status.success(), "{status}\n{}", self.logs());
    }

    /// Kills a gateway, which gives it no chance to notify its clients or the cluster.
    pub fn kill_gateway(&mut self, gateway: usize) {
        self.gateways[gateway].kill();
    }
}

impl Gateway {
    fn kill(&mut self) {
        // The process may have exited already.
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Sends an HTTP request without a body, and returns the status and the body of the response.
///
/// # Errors
/// If the connection fails or the response is malformed.
pub fn http_request(port: u16, method: &str, path: &str) -> Result<(u16, String), String> {
    let response = raw_http_request(port, &format!("{method} {path}"), "Content-Length: 0", b"")
        .map_err(|error| error.to_string())?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or("the response has incomplete headers")?;
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    Ok((status.ok_or("the response has no status")?, body.to_owned()))
}

/// Sends `call`, a method and a path, with at least one header line. Returns the whole response.
///
/// # Errors
/// If the connection fails.
pub fn raw_http_request(port: u16, call: &str, headers: &str, body: &[u8]) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    write!(stream, "{call} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{headers}\r\n\r\n")?;
    stream.write_all(body)?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}
