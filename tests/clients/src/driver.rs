//! A driver process, and the matching of its responses to requests.

use crate::{HANG_TIMEOUT, Response, lock};
use serde_json::{Value, json};
use std::{
    collections::HashMap,
    process::Stdio,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, ChildStdout, Command},
    sync::{mpsc, oneshot},
    time::timeout,
};

/// The requests in flight by ID, or `None` once the driver's output has ended.
type Pending = Arc<Mutex<Option<HashMap<u64, oneshot::Sender<Value>>>>>;

/// A running driver. Dropping it kills the process.
pub struct Driver {
    /// The library's name, for messages.
    pub name: &'static str,
    capabilities: Vec<Value>,
    requests: mpsc::UnboundedSender<String>,
    pending: Pending,
    next_id: AtomicU64,
    _process: Child,
}

impl Driver {
    /// Starts a driver and waits for its capabilities.
    pub async fn start(name: &'static str, mut command: Command) -> Arc<Self> {
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn();
        let mut process = spawned.unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
        let mut input = process.stdin.take().expect("the input is piped");
        let (requests, mut lines) = mpsc::unbounded_channel::<String>();
        tokio::spawn(async move {
            while let Some(line) = lines.recv().await
                && input.write_all(line.as_bytes()).await.is_ok()
            {}
        });
        let pending = Arc::new(Mutex::new(Some(HashMap::new())));
        tokio::spawn(dispatch(process.stdout.take().expect("the output is piped"), pending.clone()));
        let mut driver =
            Self { name, capabilities: Vec::new(), requests, pending, next_id: 1.into(), _process: process };
        let hello = driver.request(json!({"op": "hello"})).await.is("ok");
        driver.capabilities = hello["capabilities"].as_array().expect("a list of capabilities").clone();
        Arc::new(driver)
    }

    /// Whether the driver declared a capability.
    pub fn supports(&self, capability: &str) -> bool {
        self.capabilities.iter().any(|declared| declared == capability)
    }

    /// Allocates an ID for a request, client or stream.
    pub fn new_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Sends a request and waits for its response. Assigns an `id` unless the request has one.
    pub async fn request(&self, mut request: Value) -> Response {
        let id = request["id"].as_u64().unwrap_or_else(|| self.new_id());
        request["id"] = id.into();
        let line = request.to_string();
        let context = format!("{}: {line:.300}", self.name);
        let (sender, response) = oneshot::channel();
        lock(&self.pending).as_mut().expect("the driver is running").insert(id, sender);
        self.requests.send(line + "\n").expect("the driver reads its input");
        match timeout(HANG_TIMEOUT, response).await {
            Ok(Ok(fields)) => Response::new(context, fields),
            Ok(Err(_)) => panic!("{context}: the driver exited or broke the protocol"),
            Err(_) => panic!("{context}: no response within {HANG_TIMEOUT:?}"),
        }
    }
}

async fn dispatch(output: ChildStdout, pending: Pending) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let response: Value = serde_json::from_str(&line).unwrap_or_default();
        let caller = response["id"].as_u64().and_then(|id| lock(&pending).as_mut()?.remove(&id));
        let Some(caller) = caller else {
            lock(&pending).take();
            panic!("the driver's output is not a response to a pending request: {line:.300}");
        };
        // The caller is gone if its scenario has failed.
        let _ = caller.send(response);
    }
    lock(&pending).take();
}
