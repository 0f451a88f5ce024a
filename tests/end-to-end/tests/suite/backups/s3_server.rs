//! Runs a real S3 server on loopback: SeaweedFS, with static credentials and without telemetry.

use quorate_cluster::Ports;
use quorate_end_to_end::{BackgroundProcess, plain_http, report_skipped, wait};
use serde_json::json;
use std::{env, fs, path::PathBuf, process::Command};
use tempfile::TempDir;
use tokio::net::TcpStream;

pub(super) const URL: &str = "s3://backups/quorate";
pub(super) const SECRET_KEY: &str = "test-only-Jq4vX9tB2mWz7LcR5nYd";
const ACCESS_KEY: &str = "quorate-tests";

/// Each service's slot in the block of ports. Its gRPC port is the next one.
const SERVICES: [(&str, u64); 4] = [("master", 1), ("volume", 3), ("filer", FILER_SLOT), ("s3", S3_SLOT)];
const FILER_SLOT: u64 = 5;
const S3_SLOT: u64 = 7;

const FLAGS: [&str; 15] = [
    "-dir=.",
    "-ip=127.0.0.1",
    "-ip.bind=127.0.0.1",
    "-master.telemetry=false",
    "-master.telemetry.url=",
    // This flag makes the master skip its leader election.
    "-master.peers=none",
    "-master.volumeSizeLimitMB=256",
    "-volume.max=32",
    "-volume.minFreeSpace=0",
    "-filer.localSocket=filer.sock",
    "-s3",
    "-s3.config=identities.json",
    "-s3.iam=false",
    "-s3.localSocket=s3.sock",
    "-s3.port.iceberg=0",
];

/// A server with the bucket of [`URL`]. Dropping it kills the process and deletes the data.
pub(super) struct S3Server {
    process: Option<BackgroundProcess>,
    program: PathBuf,
    ports: Ports,
    directory: TempDir,
}

impl S3Server {
    /// Starts a server, or reports `test` as skipped if SeaweedFS is not installed.
    pub(super) async fn start(test: &str) -> Option<Self> {
        // `PATH` is not searched, because another version may have other listeners or telemetry.
        let Some(programs) = env::var_os("QUORATE_SEAWEEDFS") else {
            report_skipped(test, "no S3 server: QUORATE_SEAWEEDFS is not set");
            return None;
        };
        let directory = TempDir::with_prefix("quorate-s3-").expect("a temporary directory");
        let identities = json!({"identities": [{
            "name": "tests",
            "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}],
            "actions": ["Read", "Write", "List"],
        }]});
        fs::write(directory.path().join("identities.json"), identities.to_string()).expect("a writable file");
        let ports = Ports::claim().expect("free ports");
        let mut server =
            Self { process: None, program: PathBuf::from(programs).join("weed"), ports, directory };
        server.restart().await;
        let created =
            plain_http::send_request(&server.ports.address(FILER_SLOT), "POST /buckets/backups/", "", b"")
                .await;
        assert_eq!(created.status, 201, "{created:?}");
        Some(server)
    }

    /// The content of a file for `--credentials`.
    pub(super) fn credentials(&self) -> String {
        format!(
            "access_key_id = \"{ACCESS_KEY}\"\nsecret_access_key = \"{SECRET_KEY}\"\n\
             endpoint = \"http://{}\"\nallow_http = true\n",
            self.ports.address(S3_SLOT)
        )
    }

    /// Sends SIGKILL.
    pub(super) fn kill(&mut self) {
        self.process = None;
        for (service, slot) in SERVICES {
            // SeaweedFS has no flag to put these sockets elsewhere, so they must be removed here.
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{service}-grpc-{}.sock", self.port(slot + 1)));
        }
    }

    /// Starts the process on the existing data, and waits until it listens.
    pub(super) async fn restart(&mut self) {
        let directory = self.directory.path();
        let mut command = Command::new(&self.program);
        // SeaweedFS reads credentials and settings from its environment and home directory.
        command.env_clear().env("HOME", directory).env("TMPDIR", directory).current_dir(directory);
        command.args(["-logtostderr", "server"]).args(FLAGS);
        for (service, slot) in SERVICES {
            command.arg(format!("-{service}.port={}", self.port(slot)));
            command.arg(format!("-{service}.port.grpc={}", self.port(slot + 1)));
        }
        let mut process = BackgroundProcess::spawn(&mut command, directory);
        for (service, slot) in SERVICES {
            wait::until(&format!("the {service} service of SeaweedFS listens"), async || {
                assert!(process.is_running(), "SeaweedFS exited: {}", process.log());
                TcpStream::connect(self.ports.address(slot)).await.map_err(|error| error.to_string())
            })
            .await;
        }
        self.process = Some(process);
    }

    fn port(&self, slot: u64) -> String {
        self.ports.address(slot).rsplit_once(':').expect("an address has a port").1.to_owned()
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.kill();
    }
}

impl super::Fixture {
    /// Makes `ARCHIVE` refer to the server's bucket, with the credentials in the file `s3.toml`.
    pub(super) fn use_s3(&mut self, server: &S3Server) {
        fs::write(self.path("s3.toml"), server.credentials()).expect("a writable file");
        self.archive_arguments =
            [URL, "--key-file", "backup.key", "--credentials", "s3.toml"].map(str::to_owned).into();
    }
}
