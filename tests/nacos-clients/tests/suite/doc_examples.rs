//! Runs the `curl` examples of `docs/nacos.md`.

use quorate_cluster::wait::{self, WAIT_TIMEOUT};
use quorate_cluster::{Cluster, Settings};
use quorate_nacos_clients::http_request;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::{env, io};

/// The HTTP and gRPC ports of `quorate dev --nacos`.
const PORTS: [u16; 2] = [8848, 9848];
/// The instance address in the examples, and the local address that replaces it.
const INSTANCE_ADDRESSES: [&str; 2] = ["10.0.0.7", "127.0.0.7"];
/// Text that the response to each example must contain, in order.
const EXPECTED_RESPONSES: [&str; 4] = ["true", "retries: 3", "ok", INSTANCE_ADDRESSES[1]];

/// A `quorate dev --nacos` process, which is killed on drop. Its gateway exits with it.
struct DevServer(Child);

impl DevServer {
    /// Starts the process on the address of the cluster's only node, instead of that node.
    fn start(cluster: &Cluster, binary: &Path) -> io::Result<Self> {
        let mut dev = Command::new(binary);
        dev.args(["dev", "--nacos", "--listen", cluster.node(1).address(), "--folder"]);
        dev.arg(cluster.directory().join("dev")).stdin(Stdio::null()).stdout(Stdio::null());
        dev.stderr(File::create(cluster.directory().join("log"))?).spawn().map(Self)
    }
}

impl Drop for DevServer {
    fn drop(&mut self) {
        // The process may have exited already.
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn documented_calls_succeed() {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/nacos.md");
    let page = fs::read_to_string(page).expect("a page");
    let calls: Vec<&str> = page.lines().filter(|line| line.starts_with("curl ")).collect();
    assert_eq!(calls.len(), EXPECTED_RESPONSES.len(), "{calls:?}");
    if let Some(port) = PORTS.into_iter().find(|port| TcpListener::bind(("127.0.0.1", *port)).is_err()) {
        return quorate_skip::report_skipped("quorate dev --nacos", &format!("port {port} is in use"));
    }
    let binary = PathBuf::from(env::var_os("QUORATE_BINARY").expect("`cargo xtask test` runs these tests"));
    let settings = Settings { nodes: 1, ..Settings::default() };
    let cluster = Cluster::prepare("nacos", &binary, &settings).unwrap_or_else(|error| panic!("{error}"));
    let _dev = DevServer::start(&cluster, &binary).expect("quorate dev starts");
    let ready = wait::until("the gateway is ready", WAIT_TIMEOUT, async || {
        match http_request(PORTS[0], "GET", "/nacos/v1/console/health/readiness")? {
            (200, _) => Ok(()),
            (_, body) => Err(body),
        }
    });
    let log = || fs::read_to_string(cluster.directory().join("log")).unwrap_or_default();
    ready.await.unwrap_or_else(|error| panic!("{error}\n{}", log()));
    for (call, expected) in calls.into_iter().zip(EXPECTED_RESPONSES) {
        let call = call.replace(INSTANCE_ADDRESSES[0], INSTANCE_ADDRESSES[1]);
        let answered = wait::until("the example returns the expected response", WAIT_TIMEOUT, async || {
            let output =
                Command::new("sh").args(["-c", &call]).output().map_err(|error| error.to_string())?;
            let response = String::from_utf8_lossy(&output.stdout);
            if response.contains(expected) { Ok(()) } else { Err(format!("{call}: {output:?}")) }
        });
        answered.await.unwrap_or_else(|error| panic!("{error}"));
    }
}
