//! Runs `quorate dev PLUGIN_DIR`, and observes it through its JSON events.

use crate::binary;
use quorate_client::{Client, ClientConfig};
use serde_json::Value;
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

/// How long to wait for an event. The first build may have to install a toolchain.
const EVENT_TIMEOUT: Duration = Duration::from_secs(600);

/// A running `quorate dev` process. Dropping the value closes the process's standard input, which stops it.
///
/// All methods panic if the process exits early or hangs.
pub struct DevLoop {
    /// A client connected to the development node.
    pub client: Client,
    child: Child,
    events: Lines<BufReader<ChildStdout>>,
    log: PathBuf,
}

impl DevLoop {
    /// Runs `quorate dev .` in `directory`, on a free port. The process's data and log are written to that
    /// source directory.
    pub async fn start(directory: &Path, arguments: &[&str], environment: &[(&str, &Path)]) -> Self {
        let log = directory.join("stderr.txt");
        let mut child = Command::new(binary())
            .args(["dev", ".", "--listen=127.0.0.1:0", "--output=json", "--stop-with-input"])
            .args(arguments)
            .envs(environment.iter().copied())
            .current_dir(directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(&log).expect("the directory is writable"))
            .spawn()
            .expect("the program starts");
        let mut events = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        let address = next_event(&mut events, &log).await["address"].as_str().expect("an address").to_owned();
        let client = Client::lazy(vec![address], ClientConfig::default()).expect("the address is valid");
        Self { client, child, events, log }
    }

    /// Returns the next `deployed` or `failed` event, and asserts that it is of the `expected` kind.
    pub async fn expect_outcome(&mut self, expected: &str) -> Value {
        self.expect_among(["deployed", "failed"], expected).await
    }

    /// Returns the next `gateway` or `gateway_failed` event, and asserts that it is of the `expected` kind.
    pub async fn expect_gateway(&mut self, expected: &str) -> Value {
        self.expect_among(["gateway", "gateway_failed"], expected).await
    }

    async fn expect_among(&mut self, kinds: [&str; 2], expected: &str) -> Value {
        loop {
            let event = next_event(&mut self.events, &self.log).await;
            if kinds.iter().any(|kind| event["event"] == *kind) {
                assert_eq!(event["event"], expected, "{event}\n{}", self.log());
                return event;
            }
        }
    }

    /// Returns the process's standard error so far.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Sends SIGINT, and asserts that the process exits successfully.
    pub async fn interrupt(mut self) {
        // `wait` would close standard input, which would also stop the process.
        let _input = self.child.stdin.take();
        let kill = format!("kill -INT {}", self.child.id().expect("it is running"));
        assert!(Command::new("sh").args(["-c", &kill]).status().await.expect("a shell").success());
        let status = timeout(crate::wait::WAIT_TIMEOUT, self.child.wait()).await.expect("it stops");
        assert!(status.expect("it is a child").success(), "{}", self.log());
    }
}

async fn next_event(events: &mut Lines<BufReader<ChildStdout>>, log: &Path) -> Value {
    match timeout(EVENT_TIMEOUT, events.next_line()).await {
        Ok(Ok(Some(line))) => line.parse().expect("every line is JSON"),
        other => panic!("no event: {other:?}\n{}", fs::read_to_string(log).unwrap_or_default()),
    }
}
