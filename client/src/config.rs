//! The client's configuration and its defaults.

use std::time::Duration;

/// The timeouts, retry delays and size limits of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientConfig {
    /// The time limit for a call, including all retries. Default: 10 s.
    pub deadline: Duration,
    /// The time limit for a plugin upload, including all retries. Default: 120 s.
    pub upload_deadline: Duration,
    /// The minimum time that must remain before the deadline to start another attempt. Default: 50 ms.
    ///
    /// A shorter attempt is unlikely to succeed, and could apply a command after the caller has stopped waiting.
    pub attempt_time_min: Duration,
    /// The time limit for connecting to a node. If the client has other addresses to try, it also limits the wait for
    /// the node's first response. Default: 2 s.
    pub connect_timeout: Duration,
    /// The initial retry delay, which doubles with each further retry. Default: 20 ms.
    pub backoff_min: Duration,
    /// The maximum retry delay. Default: 1 s.
    pub backoff_max: Duration,
    /// The maximum retry delay during leader discovery. Default: 100 ms.
    ///
    /// An election takes little more than one election timeout, so a longer delay can add needless failover latency.
    pub leader_wait_max: Duration,
    /// The interval between keep-alive pings on an idle connection. Default: 5 s.
    pub keep_alive_interval: Duration,
    /// The time to wait for a keep-alive response before the connection is considered broken. Default: 5 s.
    pub keep_alive_timeout: Duration,
    /// The maximum size of a response, in bytes. Default: 64 MiB.
    pub answer_bytes_max: usize,
    /// The maximum number of commands in flight in one pipeline. Default: 256.
    pub pipeline_commands_max: usize,
    /// The maximum total size of the commands in flight in one pipeline, in bytes. A command that exceeds this limit
    /// waits until no other is in flight. Default: 8 MiB.
    pub pipeline_bytes_max: usize,
    /// Whether the commands and queries of all callers are batched on one stream per node. Default: `true`.
    ///
    /// If `false`, each request is a separate gRPC call. Use that with a proxy that inspects individual calls.
    pub batches: bool,
}

impl Default for ClientConfig {
    fn default() -> Self {
        Self {
            deadline: Duration::from_secs(10),
            upload_deadline: Duration::from_secs(120),
            attempt_time_min: Duration::from_millis(50),
            connect_timeout: Duration::from_secs(2),
            backoff_min: Duration::from_millis(20),
            backoff_max: Duration::from_secs(1),
            leader_wait_max: Duration::from_millis(100),
            keep_alive_interval: Duration::from_secs(5),
            keep_alive_timeout: Duration::from_secs(5),
            answer_bytes_max: 64 * 1024 * 1024,
            pipeline_commands_max: 256,
            pipeline_bytes_max: 8 * 1024 * 1024,
            batches: true,
        }
    }
}
