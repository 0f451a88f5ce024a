//! Tests of clusters that use TLS, or switch to it while their clients keep running.

use crate::load::{Load, long_deadline_client, wait_until_participating};
use prost::Message;
use quorate_client::{Client, ClientConfig, Consistency, Outcome};
use quorate_end_to_end::{
    Cluster, Output, Proxy, Settings, Walkthrough, binary, plain_http, quorate, requests::reason_of, wait,
};
use quorate_proto::{
    peer::v1::{Hello, MeetRequest},
    reason,
};
use quorate_tls::CertificateAuthority;
use std::{
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

/// A directory with the files that `quorate certificates create` generated for a cluster.
struct Certificates(PathBuf);

impl Certificates {
    fn generate(cluster: &Cluster, name: &str) -> Self {
        let certificates = Self(cluster.directory().join(name));
        let output = certificates.create(cluster, &[]);
        assert_eq!(output.code, 0, "{output:?}");
        certificates
    }

    fn create(&self, cluster: &Cluster, extra_arguments: &[&str]) -> Output {
        let config = cluster.node(1).config_file().display().to_string();
        let create =
            ["certificates", "create", "--config", &config, "--folder", self.0.to_str().expect("text")];
        cluster.quorate(&[&create, extra_arguments].concat())
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    fn authorities(&self) -> String {
        fs::read_to_string(self.file("authorities.pem")).expect("the CA file exists")
    }

    /// Configures the cluster's nodes to use these certificates from their next start. `plain` is the value
    /// of `tls.plain`.
    fn configure(&self, cluster: &Cluster, plain: &str) {
        for node in cluster.nodes() {
            let (path, file) =
                (node.config_file(), |kind: &str| self.file(&format!("node-{}.{kind}", node.id())));
            let before = fs::read_to_string(&path).expect("the configuration is readable");
            let section = format!(
                "\n[tls]\ncertificate = {:?}\nkey = {:?}\nauthorities = {:?}\nplain = \"{plain}\"\n",
                file("pem"),
                file("key"),
                self.file("authorities.pem")
            );
            fs::write(path, before + &section).expect("the file is writable");
        }
    }
}

/// Kills and restarts a node, and waits until it participates in the cluster.
async fn restart(cluster: &mut Cluster, id: u64, authorities: Option<&str>) {
    let node = cluster.node_mut(id);
    node.kill();
    node.start();
    let config = ClientConfig { deadline: Duration::from_secs(2), ..ClientConfig::default() };
    let client = Client::lazy([node.address()], config).expect("an address");
    if let Some(authorities) = authorities {
        client.replace_authorities(authorities.as_bytes()).expect("valid CA certificates");
    }
    wait_until_participating(&client).await;
}

/// Runs curl with `arguments` on `address`, and returns its output or its error message. Returns `None` if
/// curl is not installed.
fn curl(authorities: &Path, arguments: &[&str], address: &str) -> Option<Result<String, String>> {
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--max-time", "60", "--cacert"]).arg(authorities);
    let output = command.args(arguments).arg(address).output();
    if let Err(error) = &output {
        quorate_end_to_end::report_skipped("requests with curl", &error.to_string());
    }
    let output = output.ok()?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Some(if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn running_cluster_migrates_to_tls_only() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("group", "counter").await;
    let load = Load::start(long_deadline_client(cluster.addresses()), "test/group").await;
    let certificates = Certificates::generate(&cluster, "certificates");
    let authorities = certificates.authorities();
    certificates.configure(&cluster, "everybody");
    for id in 1..=3 {
        // Nodes with and without TLS coexist, and the clients still use plaintext.
        load.wait_for_progress().await;
        restart(&mut cluster, id, None).await;
    }
    // The manual tells operators to wait for this metric to reach zero.
    for node in cluster.nodes() {
        wait::until("no node has plaintext connections from peers", || async {
            let metrics = plain_http::send_request(node.address(), "GET /metrics", "", b"").await.body;
            let plain =
                metrics.lines().find(|line| line.starts_with("quorate_plain_connections{by=\"nodes\"}"));
            if plain.is_some_and(|line| line.ends_with(" 0")) { Ok(()) } else { Err(format!("{plain:?}")) }
        })
        .await;
    }
    load.client.replace_authorities(authorities.as_bytes()).expect("valid CA certificates");
    for (before, after) in [("everybody", "clients"), ("clients", "nobody")] {
        for id in 1..=3 {
            let plain = |value: &str| format!("plain = \"{value}\"");
            cluster.node(id).reconfigure(&plain(before), &plain(after));
            load.wait_for_progress().await;
            restart(&mut cluster, id, Some(&authorities)).await;
        }
    }
    load.wait_for_progress().await;
    load.stop_and_verify().await;

    let refused = cluster.submit_to(1, "group", "add 1").await.expect_err("plaintext requests are refused");
    assert_eq!(reason_of(&refused), reason::TLS_REQUIRED);
    let address = cluster.node(1).address();
    assert_eq!(plain_http::send_request(address, "GET /readyz", "", b"").await.status, 200);
    assert_eq!(plain_http::send_request(address, "GET /metrics", "", b"").await.status, 409);
    let file = certificates.file("authorities.pem").display().to_string();
    // Retry, because `node status` skips a node that is slow to respond or has had no recent contact.
    wait::until("all nodes show their certificate's expiry", async || {
        let status = cluster.quorate(&["node", "status", "--authorities", &file]);
        let expiry_count = status.stdout.matches("certificate valid until").count();
        if expiry_count == 3 { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;
    run_encryption_page(&cluster).await;
    check_http_versions(&cluster, &certificates).await;
    check_gateway_over_tls(&cluster, &file).await;
}

/// Runs the commands of the encryption page, in a directory that holds a node's configuration.
async fn run_encryption_page(cluster: &Cluster) {
    fs::copy(cluster.node(1).config_file(), cluster.directory().join("node.toml"))
        .expect("the file is copied");
    let walkthrough = Walkthrough::for_pages(&["docs/operate/encryption.md"], &[], cluster);
    let outputs = tokio::task::spawn_blocking(move || walkthrough.execute())
        .await
        .expect("the walkthrough does not panic");
    assert!(outputs.len() > 1, "{outputs:?}");
}

/// Checks that every node serves clients that offer HTTP/1.1, HTTP/2, both or neither in the TLS handshake.
/// Followers forward the command to the leader.
async fn check_http_versions(cluster: &Cluster, certificates: &Certificates) {
    for (offer, version) in [
        ("--http1.1", "1.1"),
        ("--http2-prior-knowledge", "2"),
        ("--http2", "2"),
        ("--no-alpn", "1.1"),
        ("--http1.0", "1"),
    ] {
        for node in cluster.nodes() {
            let address = format!("https://{}/v1/groups/test/group/commands", node.address());
            let arguments = [offer, "--data-binary", "add 0", "--write-out", " by %{http_version}"];
            // A node that has just started may still be opening its replica.
            let attempt = wait::until("a node answers", async || {
                let Some(answer) = curl(&certificates.file("authorities.pem"), &arguments, &address) else {
                    return Ok(None);
                };
                let answer = answer.unwrap_or_else(|error| panic!("{offer}: {error}"));
                let is_sum = answer.starts_with(|first: char| first.is_ascii_digit());
                if is_sum { Ok(Some(answer)) } else { Err(format!("{offer}: {answer}")) }
            });
            let Some(answer) = attempt.await else { return };
            assert!(answer.ends_with(&format!(" by {version}")), "{offer}: {answer}");
        }
    }
}

/// Checks that the Nacos gateway creates its groups over TLS and becomes ready.
async fn check_gateway_over_tls(cluster: &Cluster, authorities: &str) {
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let port = (30_000..31_000).find(|port| is_free(*port) && is_free(port + 1000)).expect("a free port");
    let listen = format!("127.0.0.1:{port}");
    let mut gateway = Command::new(binary().with_file_name("quorate-nacos"))
        .args(["--stop-with-input", "--listen", &listen, "--server", &cluster.addresses().join(",")])
        .env("QUORATE_AUTHORITIES", authorities)
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the gateway binary is next to the node binary");
    wait::until("the gateway is ready", || async {
        // The gateway accepts connections before it can respond, so the request needs a timeout.
        let mut ready = Command::new("curl");
        ready.args(["--silent", "--fail", "--max-time", "5"]);
        let attempt = ready.arg(format!("http://{listen}/nacos/v1/console/health/readiness")).output();
        match attempt {
            Ok(output) if !output.status.success() => Err(format!("{output:?}")),
            _ => Ok(()),
        }
    })
    .await;
    drop(gateway.stdin.take());
    assert!(gateway.wait().expect("the gateway exits").success());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ca_is_rotated_on_running_cluster() {
    let mut cluster = Cluster::prepare(&Settings::default());
    let proxies = start_proxies(&cluster).await;
    let (certificates, other) =
        (Certificates::generate(&cluster, "first"), Certificates::generate(&cluster, "second"));
    certificates.configure(&cluster, "clients");
    cluster.start_initial_nodes().expect("the nodes start");
    cluster.ready().await;
    cluster.upload("counter").await;
    cluster.create("group", "counter").await;
    let load = Load::start(long_deadline_client(proxies.iter().map(Proxy::address)), "test/group").await;
    let (old, new) = (certificates.authorities(), other.authorities());
    let both = format!("{old}{new}");
    load.client.replace_authorities(both.as_bytes()).expect("valid CA certificates");
    let mut reloads = 0;
    let mut await_reload = async |proxies_to_cut: &[Proxy]| {
        reloads += 1;
        for node in cluster.nodes() {
            wait::until("the node has reloaded its certificates", || async {
                let count = node.log().matches("reloaded the TLS certificates").count();
                if count >= reloads { Ok(()) } else { Err(format!("{count} of {reloads}")) }
            })
            .await;
        }
        proxies_to_cut.iter().for_each(Proxy::cut);
        load.wait_for_progress().await;
    };
    fs::write(certificates.file("authorities.pem"), &both).expect("the file is writable");
    await_reload(&proxies).await;
    for id in 1..=3 {
        // A node that reloads after the key is copied, but before the certificate is, finds a mismatched pair
        // and ignores it.
        for kind in ["key", "pem"] {
            let name = format!("node-{id}.{kind}");
            fs::copy(other.file(&name), certificates.file(&name)).expect("the file is copied");
        }
    }
    // Only connections to node 1 are cut. The others keep using the old certificates until their CA is
    // removed.
    await_reload(&proxies[..1]).await;
    fs::write(certificates.file("authorities.pem"), &new).expect("the file is writable");
    await_reload(&[]).await;
    // Removing the old CA closes the connections between nodes that relied on it, and the nodes reconnect.
    wait::until("the old connections are closed", || async {
        let has_ended = |log: String| log.contains("its CA is no longer trusted");
        let ended = cluster.nodes().iter().any(|node| has_ended(node.log()));
        if ended { Ok(()) } else { Err("they are still open".to_owned()) }
    })
    .await;
    proxies.iter().for_each(Proxy::cut);
    load.client.replace_authorities(new.as_bytes()).expect("valid CA certificates");
    load.wait_for_progress().await;
    let sum = load.stop_and_verify().await;
    cluster.ready().await;

    // With all certificates expired and all nodes stopped, new files alone must be enough to bring the
    // cluster back.
    for id in 1..=3 {
        cluster.node_mut(id).terminate();
    }
    fs::copy(other.file("authority.key"), certificates.file("authority.key")).expect("the file is copied");
    assert_eq!(certificates.create(&cluster, &["--renew", "--valid", "1s"]).code, 0);
    tokio::time::sleep(Duration::from_secs(3)).await;
    let config = cluster.node(1).config_file().display().to_string();
    let refused = quorate("", &["serve", "--config", &config, "--stop-with-input"], "");
    assert!(refused.code != 0 && refused.stderr.contains("expired"), "{refused:?}");
    // The CA's own certificate is renewed too, with the same key.
    fs::remove_file(certificates.file("authorities.pem")).expect("the CA file exists");
    assert_eq!(certificates.create(&cluster, &["--renew"]).code, 0);
    for id in 1..=3 {
        cluster.node_mut(id).start();
    }
    cluster.ready().await;
    let client = long_deadline_client(cluster.addresses());
    client.replace_authorities(certificates.authorities().as_bytes()).expect("valid CA certificates");
    let queried = client.query("test/group", "get", Consistency::Linearizable).await.expect("an answer");
    assert_eq!(queried.outcome, Outcome::Reply(sum.into()));
}

/// Puts a proxy in front of each node, and configures the nodes to reach each other through the proxies. Must
/// be called before their first start.
async fn start_proxies(cluster: &Cluster) -> Vec<Proxy> {
    let mut proxies = Vec::new();
    for node in cluster.nodes() {
        proxies.push(Proxy::start(node.address()).await);
    }
    for node in cluster.nodes() {
        let mut text = fs::read_to_string(node.config_file()).expect("the configuration is readable");
        for (other, proxy) in cluster.nodes().iter().zip(&proxies) {
            text = text.replace(other.address(), proxy.address());
        }
        let listen = format!("listen = {:?}\n", node.address());
        fs::write(node.config_file(), listen + &text).expect("the file is writable");
    }
    proxies
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_without_node_certificate_is_refused() {
    let mut cluster = Cluster::prepare(&Settings { nodes: 1, ..Settings::default() });
    let certificates = Certificates::generate(&cluster, "certificates");
    certificates.configure(&cluster, "clients");
    cluster.start_initial_nodes().expect("the node starts");
    cluster.ready().await;
    let token = cluster.quorate(&["token", "create", "ada", "--role", "admin", "--output", "json"]).json();
    let token = format!("authorization: Bearer {}", token["text"].as_str().expect("the token's text"));

    // The handshake with which a node opens a connection to a peer.
    let hello =
        Hello { cluster: "end-to-end".to_owned(), from: 2, to: 1, protocol_version: 1, ..Hello::default() };
    let message = MeetRequest { hello: Some(hello) }.encode_to_vec();
    let length = u32::try_from(message.len()).expect("the message is small").to_be_bytes();
    let body = certificates.file("hello");
    fs::write(&body, [&[0], length.as_slice(), &message].concat()).expect("the file is writable");
    let data = format!("@{}", body.display());

    let key = fs::read_to_string(certificates.file("authority.key")).expect("the CA key exists");
    let (authority, _) = CertificateAuthority::with_key("end-to-end", &key).expect("the CA key is valid");
    let address = cluster.node(1).address().to_owned();
    let (_, port) = address.rsplit_once(':').expect("a port");
    let (own_name, resolved) =
        ("node-1.end-to-end.quorate", format!("node-1.end-to-end.quorate:{port}:127.0.0.1"));
    let handshake = |host: &str, names: &[&str]| {
        let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
        let mut arguments = vec!["--http2", "--include", "--resolve", &resolved, "--data-binary", &data];
        arguments.extend([
            "--header",
            "content-type: application/grpc",
            "--header",
            "te: trailers",
            "--header",
            &token,
        ]);
        let (certificate, key) = (
            certificates.file("shown.pem").display().to_string(),
            certificates.file("shown.key").display().to_string(),
        );
        if !names.is_empty() {
            let issued = authority.issue(names, Duration::from_secs(3600)).expect("a certificate");
            fs::write(&certificate, &issued.certificate).expect("the file is writable");
            fs::write(&key, &issued.key).expect("the file is writable");
            arguments.extend(["--cert", &certificate, "--key", &key]);
        }
        curl(
            &certificates.file("authorities.pem"),
            &arguments,
            &format!("https://{host}:{port}/quorate.peer.v1.Peer/Meet"),
        )
    };
    let Some(accepted) = handshake(own_name, &["node-2.end-to-end.quorate"]) else { return };
    let accepted = accepted.expect("an answer");
    assert!(!accepted.contains("KIND_UNPROVEN"), "{accepted}");
    for names in [["ada"], ["node-3.end-to-end.quorate"], ["node-2.other.quorate"], ["node-2"]] {
        let refused = handshake(own_name, &names).expect("curl is installed").expect("an answer");
        assert!(refused.contains("KIND_UNPROVEN"), "{names:?}: {refused}");
    }
    // A connection to the TLS server name that is reserved for peers requires a client certificate. Under any
    // other server name, no client is treated as a node.
    handshake(own_name, &[]).expect("curl is installed").expect_err("no client certificate is presented");
    for names in [[].as_slice(), &["node-2.end-to-end.quorate"]] {
        let refused = handshake("127.0.0.1", names).expect("curl is installed").expect("an answer");
        assert!(refused.contains("KIND_UNPROVEN"), "{names:?}: {refused}");
    }
}
