//! Tests of `quorate gateway`, with real nodes and receivers whose every response the test decides.

use crate::python;
use quorate_end_to_end::{
    BackgroundProcess, Cluster, Settings, binary, metrics::reserved_labels, plain_http::send_request,
    quorate_in, report_skipped, wait,
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fs, path::Path, process::Command};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    time::timeout,
};

const LIBRARY: &str = "standardwebhooks==1.1.0";
pub(crate) const OLD_SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const NEW_SECRET: &str = "whsec_bmV3IHNlY3JldCBvZiB0aGUgd2ViaG9vayB0ZXN0cyE=";
const WRONG_SECRET: &str = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
pub(crate) const API_KEY: &str = "private-header-value";
pub(crate) const PATH: &str = "/private-path?private-query";

pub(crate) struct Receiver(TcpListener);

#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: String,
}

impl Receiver {
    pub(crate) async fn start() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.expect("a free port"))
    }

    pub(crate) fn origin(&self) -> String {
        format!("http://{}", self.0.local_addr().expect("an address"))
    }

    pub(crate) fn url(&self) -> String {
        format!("{}{PATH}", self.origin())
    }

    /// Returns a `[[webhook]]` table for this receiver. Its timeout lets a test hold a request.
    fn webhook(&self, name: &str, group: &str) -> String {
        format!(
            "[[webhook]]\nname = '{name}'\ngroup = '{group}'\nurl = '{}'\ntimeout = '5min'\n\
             secrets = [{{ file = 'old.secret' }}, {{ env = 'NEW_SECRET' }}]\n\
             headers = {{ X-Api-Key = {{ env = 'API_KEY' }} }}\n",
            self.url()
        )
    }

    /// Waits for a request, and returns it with the connection that awaits its response.
    pub(crate) async fn hold(&self) -> (Request, TcpStream) {
        let accepted = timeout(wait::WAIT_TIMEOUT, self.0.accept()).await.expect("a request arrives");
        let (mut stream, _) = accepted.expect("a connection");
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(char::from(stream.read_u8().await.expect("a complete head")));
        }
        // A request to a proxy would have the whole URL here.
        assert!(head.starts_with(&format!("POST {PATH} HTTP/1.1\r\n")), "{head}");
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        let headers: BTreeMap<String, String> =
            headers.map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
        let mut body = vec![0_u8; headers["content-length"].parse::<usize>().expect("a length")];
        stream.read_exact(&mut body).await.expect("a complete body");
        (Request { headers, body: String::from_utf8(body).expect("UTF-8") }, stream)
    }

    pub(crate) async fn answer(&self, status: &str) -> Request {
        let (request, stream) = self.hold().await;
        respond(stream, status).await;
        request
    }
}

/// Sends a status, which header lines may follow. The body echoes a secret, as some error pages do.
pub(crate) async fn respond(mut stream: TcpStream, status: &str) {
    let response = format!("HTTP/1.1 {status}\r\nconnection: close\r\n\r\n{API_KEY}");
    stream.write_all(response.as_bytes()).await.expect("the gateway awaits the response");
}

impl Request {
    fn id(&self) -> &str {
        &self.headers["webhook-id"]
    }

    pub(crate) fn message(&self) -> Value {
        serde_json::from_str(&self.body).expect("the body is JSON")
    }
}

fn run(cluster: &Cluster, line: &str) -> Value {
    let arguments: Vec<&str> = line.split(' ').chain(["--output", "json"]).collect();
    cluster.quorate(&arguments).json()
}

/// Starts a gateway that logs at every level, and whose environment names `proxy` as its HTTP proxy. `token` may be
/// empty.
pub(crate) fn start_gateway(
    cluster: &Cluster,
    config: &str,
    proxy: &Receiver,
    token: &str,
) -> BackgroundProcess {
    let directory = cluster.directory();
    fs::write(directory.join("gateway.toml"), config).expect("the file is written");
    fs::write(directory.join("old.secret"), format!("{OLD_SECRET}\n")).expect("the file is written");
    let mut command = Command::new(binary());
    command.args(["gateway", "--metrics-listen", "127.0.0.1:0", "--log", "trace,h2=off,tower=off"]);
    command.arg("--config").arg(directory.join("gateway.toml"));
    command.env("QUORATE_SERVER", cluster.addresses().join(",")).env("QUORATE_TOKEN", token);
    command.env("NEW_SECRET", NEW_SECRET).env("API_KEY", API_KEY);
    command.env("HTTP_PROXY", proxy.origin()).env_remove("NO_PROXY").env_remove("no_proxy");
    BackgroundProcess::spawn(&mut command, directory)
}

/// Waits for a complete log line that contains `text`, and returns the rest of that line.
pub(crate) async fn logged_after(gateway: &BackgroundProcess, text: &str) -> String {
    wait::until(text, async || {
        let log = gateway.log();
        let rest = log.split_once(text).and_then(|(_, rest)| rest.split_once('\n'));
        rest.map(|(line, _)| line.to_owned()).ok_or_else(|| gateway.log())
    })
    .await
}

async fn wait_until_acknowledged(cluster: &Cluster, group: &str, consumer: &str) {
    wait::until(&format!("{consumer} has no backlog"), async || {
        let list = run(cluster, &format!("consumer list {group}"));
        let rows = list["consumers"].as_array().expect("a list");
        let is_done = rows.iter().any(|row| row["name"] == consumer && row["pending_events"] == 0);
        if is_done { Ok(()) } else { Err(list.to_string()) }
    })
    .await;
}

async fn wait_until_all_nodes_refuse(cluster: &Cluster, token: &str) {
    fs::write(cluster.directory().join("revoked.token"), token).expect("the file is written");
    let arguments = ["group", "list", "--token-file", "revoked.token"];
    for node in cluster.addresses() {
        wait::until("the node refuses the token", async || {
            let output = quorate_in(cluster.directory(), &node, &arguments, "");
            if output.stderr.contains("TOKEN_INVALID") { Ok(()) } else { Err(format!("{output:?}")) }
        })
        .await;
    }
}

pub(crate) fn assert_no_secrets(text: &str) {
    let encoded = [OLD_SECRET, NEW_SECRET].map(|secret| secret.trim_start_matches("whsec_"));
    for secret in encoded.into_iter().chain([API_KEY, "private-path", "private-query"]) {
        assert!(!text.contains(secret), "{secret} is in: {text}");
    }
}

fn assert_library_accepts(requests: &[Request], directory: &Path) {
    let bin = match python::install(LIBRARY) {
        Ok(bin) => bin,
        Err(reason) => return report_skipped("standardwebhooks", &reason),
    };
    let recorded: Vec<Value> =
        requests.iter().map(|request| json!({ "headers": request.headers, "body": request.body })).collect();
    let file = directory.join("requests.json");
    fs::write(&file, Value::from(recorded).to_string()).expect("the file is written");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("programs/webhooks/verify.py");
    for (secret, expected) in [(OLD_SECRET, "valid\n"), (NEW_SECRET, "valid\n"), (WRONG_SECRET, "invalid\n")]
    {
        let printed = python::run(Command::new(bin.join("python")).arg(&script).arg(&file).arg(secret));
        assert_eq!(printed, Ok(expected.repeat(requests.len())), "{secret}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signed_events_arrive_in_order_across_failures_of_the_receiver_the_gateway_and_the_cluster() {
    let (mut cluster, receiver) = (Cluster::start().await, Receiver::start().await);
    cluster.upload("counter").await;
    run(&cluster, "tenant create test");
    cluster.create("sales", "counter").await;
    run(&cluster, "group keep-events test/sales --for 1h");
    for _ in 0..3 {
        cluster.submit("sales", "add 1").await;
    }
    let config = receiver.webhook("billing", "test/sales");
    let gateway = start_gateway(&cluster, &config, &receiver, "");
    logged_after(&gateway, "CONSUMER_NOT_FOUND").await;
    run(&cluster, "consumer create test/sales billing --from-oldest");

    let mut requests =
        vec![receiver.answer("500 Internal Server Error").await, receiver.answer("200 OK").await];
    let (held, _connection) = receiver.hold().await;
    requests.push(held);
    let address = logged_after(&gateway, "metrics are at http://").await;
    let page = send_request(address.trim_end_matches("/metrics"), "GET /metrics", "", b"").await.body;
    for series in [
        r#"deliveries_total{webhook="billing"} 1"#,
        r#"failures_total{webhook="billing",source="receiver"} 1"#,
        r#"request_duration_seconds_count{webhook="billing"} 2"#,
        r#"failing{webhook="billing"} 0"#,
    ] {
        assert!(page.contains(&format!("quorate_gateway_webhook_{series}\n")), "{series}: {page}");
    }
    assert!(reserved_labels(&page).is_empty(), "{page}");
    assert_no_secrets(&page);
    assert_no_secrets(&gateway.kill().stderr);

    let created = run(&cluster, "token create gateway --tenant test --role gateway");
    let token = created["text"].as_str().expect("the token's text");
    let gateway = start_gateway(&cluster, &config, &receiver, token);
    requests.push(receiver.answer("200 OK").await);
    requests.push(receiver.answer("202 Accepted").await);
    wait_until_acknowledged(&cluster, "test/sales", "billing").await;

    run(&cluster, "group delete test/sales");
    cluster.create("sales", "counter").await;
    run(&cluster, "group keep-events test/sales --for 1h");
    cluster.submit("sales", "add 1").await;
    run(&cluster, "consumer create test/sales billing --from-oldest");

    // A revoked token cannot acknowledge the event in flight, so the next gateway repeats it.
    let (held, connection) = receiver.hold().await;
    requests.push(held);
    run(&cluster, &format!("token revoke {}", created["id"]));
    wait_until_all_nodes_refuse(&cluster, token).await;
    respond(connection, "200 OK").await;
    logged_after(&gateway, "TOKEN_INVALID").await;
    let output = gateway.terminate().await;
    assert_eq!(output.code, 0, "{output:?}");
    assert_no_secrets(&output.stderr);
    assert!(!output.stderr.contains(token), "{output:?}");

    // Node 1 is the leader and the gateway's first address, so the watch and the acknowledgement both fail over.
    cluster.transfer_leadership("sales", 1).await;
    let gateway = start_gateway(&cluster, &config, &receiver, "");
    let (held, connection) = receiver.hold().await;
    requests.push(held);
    cluster.node_mut(1).kill();
    respond(connection, "200 OK").await;
    cluster.submit("sales", "add 1").await;

    // A stopping gateway acknowledges the event in flight.
    let (held, connection) = receiver.hold().await;
    requests.push(held);
    let sent = Command::new("sh").args(["-c", &format!("kill -TERM {}", gateway.id())]).status();
    assert!(sent.is_ok_and(|status| status.success()), "cannot send SIGTERM");
    logged_after(&gateway, "received SIGTERM").await;
    respond(connection, "200 OK").await;
    assert_eq!(gateway.finish().await.code, 0);
    wait_until_acknowledged(&cluster, "test/sales", "billing").await;

    let values: Vec<Value> = requests.iter().map(|request| request.message()["data"].clone()).collect();
    assert_eq!(Value::from(values), json!([1, 1, 2, 2, 3, 1, 1, 2]));
    let first_with_same_id: Vec<Option<usize>> =
        requests.iter().map(|request| requests.iter().position(|other| other.id() == request.id())).collect();
    assert_eq!(first_with_same_id, [0, 0, 2, 2, 4, 5, 5, 7].map(Some), "{requests:?}");
    assert_eq!(requests[2].body, requests[3].body);
    assert_eq!(requests[0].message()["type"], "changed");
    assert_eq!(requests[0].headers["x-api-key"], API_KEY);
    assert_eq!(requests[0].headers["content-type"], "application/json");
    assert_library_accepts(&requests, cluster.directory());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redirect_blocks_only_its_own_webhook_of_a_sharded_group_until_the_event_is_skipped() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("kv").await;
    run(&cluster, "group create test/pairs --plugin test/kv@1 --ordered --split-at m");
    run(&cluster, "group keep-events test/pairs --for 1h");
    run(&cluster, "consumer create test/pairs moved");
    run(&cluster, "consumer create test/pairs puts");
    for (key, command) in [("a", "put a 1"), ("x", "put x 1"), ("a", "delete a")] {
        let output = cluster.quorate(&["submit", "test/pairs", "--key", key, command]);
        assert_eq!(output.code, 0, "{output:?}");
    }
    let (moved, puts) = (Receiver::start().await, Receiver::start().await);
    let config = format!(
        "{}{}topics = ['put']\n",
        moved.webhook("moved", "test/pairs"),
        puts.webhook("puts", "test/pairs")
    );
    let token = run(&cluster, "token create gateway --role gateway");
    let gateway = start_gateway(&cluster, &config, &puts, token["text"].as_str().expect("the token's text"));

    // `hold` fails if the other receiver gets a request for this path.
    let redirect = format!("307 Temporary Redirect\r\nlocation: {}/redirected", puts.origin());
    let skipped = moved.answer(&redirect).await;
    let (_, retry) = moved.hold().await;
    let messages = [puts.answer("200 OK").await.message(), puts.answer("200 OK").await.message()];
    for key in ["a", "x"] {
        let is_put =
            |message: &Value| message["type"] == "put" && message["key"] == key && message["data"] == key;
        assert!(messages.iter().any(is_put), "{messages:?}");
    }
    wait_until_acknowledged(&cluster, "test/pairs", "puts").await;

    let warning = logged_after(&gateway, "status 307").await;
    let (_, cursor) = warning.split_once(" cursor=").expect("the warning has the cursor");
    run(&cluster, &format!("consumer ack test/pairs moved {cursor}"));
    respond(retry, &redirect).await;
    let others = [moved.answer("200 OK").await, moved.answer("200 OK").await];
    assert!(others.iter().all(|other| other.id() != skipped.id()), "{skipped:?}: {others:?}");
    wait_until_acknowledged(&cluster, "test/pairs", "moved").await;
    assert_no_secrets(&gateway.kill().stderr);
}

#[test]
fn invalid_configuration_is_a_usage_error() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("gateway.toml");
    fs::write(&file, format!("[[webhook]]\nsecrets = ['{OLD_SECRET}']\n")).expect("the file is written");
    let output =
        Command::new(binary()).args(["gateway", "--config"]).arg(file).output().expect("the binary runs");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.contains("gateway.toml: line 2: ") && stderr.contains("CONFIG_INVALID"), "{stderr}");
    assert_no_secrets(&stderr);
}
