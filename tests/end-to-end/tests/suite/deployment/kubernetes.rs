//! Tests the Kubernetes manifest by running its command, environment and probes as local processes.
//!
//! Only the resources that Kubernetes would provide are substituted: DNS names become loopback ports, and
//! volumes become directories.

use quorate_cluster::Ports;
use quorate_end_to_end::{DISK_CAPACITY, Output, binary, component, plain_http, quorate, wait};
use std::{
    collections::BTreeMap,
    fs::{self, File, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
};
use tempfile::TempDir;
use tokio::net::TcpStream;
use yaml_rust2::{Yaml, YamlLoader};

const MANIFEST: &str = include_str!("../../../../../packaging/kubernetes/quorate.yaml");
const NAMESPACE: &str = "prod";
/// The zone label of the first pod. The other pods have none.
const ZONE: &str = "europe-west1-b";

fn resources(kind: &str) -> Vec<Yaml> {
    let documents = YamlLoader::load_from_str(MANIFEST).expect("the manifest is YAML");
    documents.into_iter().filter(|document| document["kind"].as_str() == Some(kind)).collect()
}

fn text(value: &Yaml) -> &str {
    value.as_str().unwrap_or_else(|| panic!("not a string: {value:?}"))
}

fn list(value: &Yaml) -> &[Yaml] {
    value.as_vec().unwrap_or_else(|| panic!("not a list: {value:?}"))
}

/// The StatefulSet's pods, by ordinal.
struct Pods {
    stateful_set: Yaml,
    running: BTreeMap<u64, Child>,
    /// Extra environment variables that an operator sets on the pods.
    extra_environment: Vec<(&'static str, PathBuf)>,
    /// Extra options that an operator passes to each `quorate` command.
    client_options: Vec<String>,
    ports: Ports,
    directory: TempDir,
}

impl Pods {
    fn new() -> Self {
        Self {
            stateful_set: resources("StatefulSet").remove(0),
            running: BTreeMap::new(),
            extra_environment: Vec::new(),
            client_options: Vec::new(),
            ports: Ports::claim().expect("free ports"),
            directory: TempDir::new().expect("a directory"),
        }
    }

    fn container(&self) -> &Yaml {
        &self.stateful_set["spec"]["template"]["spec"]["containers"][0]
    }

    fn name(&self, ordinal: u64) -> String {
        format!("{}-{ordinal}", text(&self.stateful_set["metadata"]["name"]))
    }

    fn address(&self, ordinal: u64) -> String {
        self.ports.address(ordinal + 1)
    }

    fn volume(&self, ordinal: u64) -> PathBuf {
        self.directory.path().join(format!("data-{ordinal}"))
    }

    fn log(&self, ordinal: u64) -> PathBuf {
        self.directory.path().join(format!("{ordinal}.log"))
    }

    /// The container's variables as the kubelet expands them, with local addresses and paths.
    fn environment(&self, ordinal: u64) -> Vec<(String, String)> {
        let mut variables = vec![("HOSTNAME".to_owned(), self.name(ordinal))];
        for variable in list(&self.container()["env"]) {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("metadata.name") => self.name(ordinal),
                Some("metadata.namespace") => NAMESPACE.to_owned(),
                Some("metadata.labels['topology.kubernetes.io/zone']") => {
                    if ordinal == 0 { ZONE } else { "" }.to_owned()
                }
                _ => variables.iter().fold(text(&variable["value"]).to_owned(), |value, (name, earlier)| {
                    value.replace(&format!("$({name})"), earlier)
                }),
            };
            variables.push((text(&variable["name"]).to_owned(), value));
        }
        let port = self.container()["ports"][0]["containerPort"].as_i64().expect("a port");
        let domain = format!("{}.{NAMESPACE}.svc:{port}", text(&self.stateful_set["spec"]["serviceName"]));
        let mount = text(&self.container()["volumeMounts"][0]["mountPath"]);
        let mut local: Vec<_> =
            (0..4).map(|pod| (format!("{}.{domain}", self.name(pod)), self.address(pod))).collect();
        local.push((format!("0.0.0.0:{port}"), self.address(ordinal)));
        local.push((mount.to_owned(), self.volume(ordinal).display().to_string()));
        for (name, value) in &mut variables {
            *value = local.iter().fold(value.clone(), |value, (real, local)| value.replace(real, local));
            assert!(
                !value.contains(&format!(":{port}")),
                "{name} contains an address that belongs to no pod: {value}"
            );
        }
        let directory = ("QUORATE_CONFIG_FOLDER".to_owned(), self.volume(ordinal).display().to_string());
        assert!(variables.contains(&directory), "the data directory is not the volume");
        variables
    }

    fn start(&mut self, ordinal: u64) {
        // Create the volume in the state in which `fsGroup` leaves a new one.
        fs::create_dir_all(self.volume(ordinal).join("lost+found")).expect("a volume");
        fs::set_permissions(self.volume(ordinal), Permissions::from_mode(0o2775)).expect("its mode");
        assert_eq!(list(&self.container()["command"]).iter().map(text).collect::<Vec<_>>(), ["quorate"]);
        let log = File::options().create(true).append(true).open(self.log(ordinal)).expect("a log");
        let process = Command::new(binary())
            .args(list(&self.container()["args"]).iter().map(text))
            // This flag ensures that no pod outlives the test.
            .arg("--stop-with-input")
            .envs(self.environment(ordinal))
            .envs([DISK_CAPACITY])
            .envs(self.extra_environment.clone())
            .stdin(Stdio::piped())
            .stderr(log)
            .spawn();
        self.running.insert(ordinal, process.expect("the binary starts"));
    }

    fn kill(&mut self, ordinal: u64) {
        let mut process = self.running.remove(&ordinal).expect("the pod runs");
        // The process may have exited already.
        let _ = process.kill();
        process.wait().expect("a child");
    }

    fn lose_volume(&mut self, ordinal: u64) {
        self.kill(ordinal);
        fs::remove_dir_all(self.volume(ordinal)).expect("the volume exists");
    }

    /// Returns the HTTP status of a probe, or `None` if the pod is not listening.
    async fn probe(&self, ordinal: u64, probe: &str) -> Option<u16> {
        let get = &self.container()[probe]["httpGet"];
        assert_eq!(get["port"], self.container()["ports"][0]["name"]);
        TcpStream::connect(self.address(ordinal)).await.ok()?;
        Some(
            plain_http::send_request(&self.address(ordinal), &format!("GET {}", text(&get["path"])), "", b"")
                .await
                .status,
        )
    }

    /// Waits until a pod is registered under this ID, and passes its probes.
    async fn wait_for_node_id(&self, ordinal: u64, id: u64) {
        wait::until(&format!("pod {ordinal} is node {id}"), async || {
            let status = self.run_at(ordinal, &format!("node status {id} --output json --timeout 1s"));
            if status.code != 0 {
                return Err(format!("{status:?}"));
            }
            let node = &status.json()["nodes"][0];
            let is_registered =
                node["id"] == id && node["address"] == self.address(ordinal) && node["registered"] == true;
            if is_registered { Ok(()) } else { Err(format!("{status:?}")) }
        })
        .await;
        for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
            self.wait_for_probe(ordinal, probe).await;
        }
    }

    async fn wait_for_probe(&self, ordinal: u64, probe: &str) {
        wait::until(&format!("pod {ordinal} passes its {probe}"), async || {
            match self.probe(ordinal, probe).await {
                Some(200) => Ok(()),
                status => Err(format!("{status:?}")),
            }
        })
        .await;
    }

    fn run_at(&self, ordinal: u64, line: &str) -> Output {
        let arguments: Vec<&str> =
            line.split(' ').chain(self.client_options.iter().map(String::as_str)).collect();
        quorate(&self.address(ordinal), &arguments, "")
    }

    /// Retries a command until it succeeds, and returns its output.
    async fn run(&self, line: &str) -> Output {
        let ordinal = *self.running.keys().next().expect("a pod runs");
        wait::until(line, async || {
            let output = self.run_at(ordinal, line);
            if output.code == 0 { Ok(output) } else { Err(format!("{output:?}")) }
        })
        .await
    }

    async fn start_all(&mut self) {
        let replicas = self.stateful_set["spec"]["replicas"].as_i64().expect("a number").unsigned_abs();
        (0..replicas).for_each(|ordinal| self.start(ordinal));
        for ordinal in 0..replicas {
            self.wait_for_node_id(ordinal, ordinal + 1).await;
        }
    }

    /// Replaces a pod's volume, and removes its old node ID as the manual describes.
    async fn replace_volume(&mut self, ordinal: u64, old_id: u64) {
        self.lose_volume(ordinal);
        self.start(ordinal);
        self.wait_for_node_id(ordinal, old_id + 1_000).await;
        self.drain_and_remove(old_id).await;
    }

    async fn drain_and_remove(&self, id: u64) {
        self.run(&format!("node drain {id}")).await;
        self.run(&format!("node remove {id}")).await;
    }
}

impl Drop for Pods {
    #[expect(clippy::print_stderr, reason = "a failed test shows the logs")]
    fn drop(&mut self) {
        for ordinal in self.running.keys().copied().collect::<Vec<_>>() {
            self.kill(ordinal);
            if thread::panicking() {
                eprintln!(
                    "---- pod {ordinal}:\n{}",
                    fs::read_to_string(self.log(ordinal)).unwrap_or_default()
                );
            }
        }
    }
}

#[test]
fn manifest_lets_pods_connect_before_they_are_ready() {
    let set = &resources("StatefulSet")[0]["spec"];
    assert_eq!(text(&set["podManagementPolicy"]), "Parallel");
    let services = resources("Service");
    let headless = services.iter().find(|service| service["metadata"]["name"] == set["serviceName"]);
    let headless = &headless.expect("the StatefulSet's service exists")["spec"];
    assert_eq!(
        (text(&headless["clusterIP"]), headless["publishNotReadyAddresses"].as_bool()),
        ("None", Some(true))
    );
    let labels = &set["template"]["metadata"]["labels"];
    assert!(services.iter().all(|service| service["spec"]["selector"] == *labels));
    let budget = &resources("PodDisruptionBudget")[0]["spec"];
    assert_eq!((budget["maxUnavailable"].as_i64(), &budget["selector"]["matchLabels"]), (Some(1), labels));
}

#[tokio::test]
async fn pods_that_lose_their_volumes_rejoin_the_same_cluster() {
    let mut pods = Pods::new();
    pods.start_all().await;
    let by_service =
        plain_http::send_request(&pods.address(0), "GET /openapi.json", "host: quorate.prod.svc\r\n", b"")
            .await;
    assert_eq!(by_service.status, 200);
    pods.run(&format!("plugin upload test/counter@1 {} --timeout 60s", component("counter").display())).await;
    pods.run("group create test/count --plugin test/counter@1").await;
    assert_eq!(quorate(&pods.address(0), &["submit", "test/count", "add 7", "--timeout", "60s"], "").code, 0);
    let cluster_id = pods.run("node list --output json").await.json()["cluster_id"].clone();

    // The placement driver replaces the first lost volume without a drain.
    pods.lose_volume(0);
    pods.start(0);
    pods.wait_for_node_id(0, 1_001).await;
    pods.run("placement set --dead-after 3s --warm-up 0s").await;
    pods.run("node remove 1").await;
    pods.run("placement set --mode advise --dead-after 10min").await;
    assert!(pods.run("node list").await.stdout.contains(&format!("zone={ZONE}")));

    pods.replace_volume(1, 2).await;
    // From here on, none of the node IDs in `QUORATE_CONFIG_NODES` exists any more.
    pods.replace_volume(2, 3).await;

    // Pod 0 loses its volume a second time, and starts alone: it must wait, not bootstrap.
    pods.lose_volume(0);
    [1, 2].into_iter().for_each(|ordinal| pods.kill(ordinal));
    pods.start(0);
    pods.wait_for_probe(0, "livenessProbe").await;
    assert_eq!(pods.probe(0, "readinessProbe").await, Some(503));
    [1, 2].into_iter().for_each(|ordinal| pods.start(ordinal));
    // Scaling up adds a pod that is not in the configured node list.
    pods.start(3);
    for (ordinal, id) in [(1, 1_002), (2, 1_003), (0, 2_001), (3, 4)] {
        pods.wait_for_node_id(ordinal, id).await;
    }
    pods.drain_and_remove(1_001).await;

    for ordinal in 0..4 {
        assert_eq!(pods.run_at(ordinal, "node list --output json").json()["cluster_id"], cluster_id);
    }
    assert_eq!(pods.run("query test/count get").await.stdout.trim(), "7");
}

#[tokio::test]
async fn a_wildcard_certificate_covers_the_new_id_of_a_pod() {
    let mut pods = Pods::new();
    let tls = pods.directory.path().join("certificates");
    let config = pods.directory.path().join("names.toml");
    let names = "cluster = \"production\"\nnode = 1\nfolder = \"unused\"\nnodes = [{ id = 1, address = \"127.0.0.1:7300\" }]";
    fs::write(&config, names).expect("written");
    let (config, directory) = (config.display(), tls.display());
    let create =
        format!("certificates create --config {config} --folder {directory} --name *.production.quorate");
    assert_eq!(pods.run_at(0, &create).code, 0);
    pods.extra_environment = vec![
        ("QUORATE_CONFIG_TLS__CERTIFICATE", tls.join("node-1.pem")),
        ("QUORATE_CONFIG_TLS__KEY", tls.join("node-1.key")),
        ("QUORATE_CONFIG_TLS__AUTHORITIES", tls.join("authorities.pem")),
        ("QUORATE_CONFIG_TLS__PLAIN", Path::new("nobody").into()),
    ];
    pods.client_options = vec![format!("--authorities={directory}/authorities.pem")];
    pods.start_all().await;
    pods.replace_volume(1, 2).await;
}

#[test]
fn changing_the_pod_template_deletes_no_pod() {
    assert_eq!(text(&resources("StatefulSet")[0]["spec"]["updateStrategy"]["type"]), "OnDelete");
}
