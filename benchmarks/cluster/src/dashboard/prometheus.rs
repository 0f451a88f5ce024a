//! Runs a local Prometheus server that scrapes a test cluster, and queries it with `promtool`.

use quorate_cluster::Ports;
use quorate_end_to_end::Cluster;
use serde_json::Value;
use std::{
    fs,
    process::{Child, Command},
};

/// A Prometheus process that scrapes the cluster's nodes every second, and listens only on localhost. It is
/// killed on drop.
pub(super) struct Prometheus {
    process: Child,
    address: String,
    _ports: Ports,
}

fn program(name: &str) -> Command {
    quorate_end_to_end::prometheus(name).expect("`cargo xtask dashboard` provides the Prometheus tools")
}

impl Prometheus {
    pub(super) fn start(cluster: &Cluster) -> Self {
        let target = |node: &quorate_cluster::Node| {
            format!(
                "      - {{ targets: [{:?}], labels: {{ instance: node {} }} }}\n",
                node.address(),
                node.id()
            )
        };
        let targets: String = cluster.nodes().iter().map(target).collect();
        let directory = cluster.directory().join("prometheus");
        fs::create_dir(&directory).expect("the directory is created");
        let file = directory.join("prometheus.yml");
        let configuration = format!(
            "global: {{ scrape_interval: 1s }}\nscrape_configs:\n  - job_name: quorate\n    static_configs:\n{targets}"
        );
        fs::write(&file, configuration).expect("the configuration is written");
        let ports = Ports::claim().expect("free ports");
        let address = ports.address(1);
        let process = program("prometheus")
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.tsdb.path={}", directory.join("data").display()))
            .arg(format!("--web.listen-address={address}"))
            .arg("--log.level=warn")
            .spawn();
        Self { process: process.expect("Prometheus starts"), address, _ports: ports }
    }

    /// Evaluates an expression from `from` to `until`, in seconds since the Unix epoch. Each series has one
    /// sample per second.
    pub(super) fn query(&self, expression: &str, from: u64, until: u64) -> Result<Vec<Value>, String> {
        let output = program("promtool")
            .args(["query", "--format=json", "range", "--step=1s"])
            .args([format!("--start={from}"), format!("--end={until}"), format!("http://{}", self.address)])
            .arg(expression)
            .output()
            .map_err(|error| error.to_string())?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        serde_json::from_slice(&output.stdout).map_err(|error| error.to_string())
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
