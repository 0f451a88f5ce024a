//! Exports spans to an OTLP collector. Requests never wait for the export: spans that cannot be delivered in
//! time are dropped and counted.

use super::{retry::Backoff, span::known};
use crate::NodeConfig;
use quorate_proto::traces::{
    ExportTraceServiceRequest, Resource, ResourceSpans, ScopeSpans, Span,
    trace_service_client::TraceServiceClient,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tonic::{
    Status,
    transport::{Channel, Endpoint},
};

/// The capacity of the span queue. Further spans are dropped.
const WAITING_MAX: usize = 8_192;
/// The maximum number of spans in a batch, and how long a partial batch waits for more.
const TOGETHER_MAX: usize = 512;
const GATHER: Duration = Duration::from_millis(500);
/// The timeout for connecting to the collector, and for each export request.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the final flush may delay the node's shutdown.
const LAST_TIMEOUT: Duration = Duration::from_millis(500);
/// Longer messages from the collector are truncated in the log.
const MESSAGE_BYTES_MAX: usize = 1_024;
/// The minimum interval between warnings.
const TELL_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Told {
    taken: AtomicU64,
    lost: AtomicU64,
}

/// The sending end of the exporter's span queue.
pub(crate) struct Outgoing {
    spans: mpsc::Sender<Span>,
    told: Arc<Told>,
}

impl Outgoing {
    /// Queues a span, or drops it if the queue is full.
    pub(super) fn send(&self, span: Span) {
        if self.spans.try_send(span).is_err() {
            self.told.lost.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the numbers of exported and of dropped spans.
    pub(super) fn told(&self) -> (u64, u64) {
        (self.told.taken.load(Ordering::Relaxed), self.told.lost.load(Ordering::Relaxed))
    }
}

/// The task that sends batches of spans to the collector.
pub(crate) struct Exporter {
    collector: TraceServiceClient<Channel>,
    address: String,
    process: Resource,
    spans: mpsc::Receiver<Span>,
    /// The spans to export next.
    together: Vec<Span>,
    told: Arc<Told>,
    /// When the last warning was logged.
    complained: Option<Instant>,
}

impl Exporter {
    /// Creates an exporter and its queue, for a collector address such as `http://127.0.0.1:4317`. Connects
    /// lazily.
    pub(crate) fn new(
        config: &NodeConfig,
        address: &str,
    ) -> Result<(Outgoing, Self), tonic::transport::Error> {
        let endpoint = Endpoint::from_shared(address.to_owned())?;
        let channel = endpoint.connect_timeout(EXPORT_TIMEOUT).timeout(EXPORT_TIMEOUT).connect_lazy();
        let attributes = vec![
            known("service.name", "quorate"),
            known("service.namespace", config.cluster.as_str()),
            known("service.instance.id", config.node.to_string()),
            known("service.version", env!("CARGO_PKG_VERSION")),
        ];
        let (sender, spans) = mpsc::channel(WAITING_MAX);
        let told = Arc::<Told>::default();
        let exporter = Self {
            collector: TraceServiceClient::new(channel),
            address: address.to_owned(),
            process: Resource { attributes },
            spans,
            together: Vec::new(),
            told: told.clone(),
            complained: None,
        };
        Ok((Outgoing { spans: sender, told }, exporter))
    }

    /// Exports spans until the node stops, and then makes one attempt to flush the queue.
    pub(crate) async fn run(mut self, stopping: CancellationToken) {
        while stopping.run_until_cancelled(self.gather()).await == Some(true) {
            stopping.run_until_cancelled(self.deliver()).await;
        }
        let rest = async {
            self.take_more();
            while !self.together.is_empty() && self.export().await.is_ok() {
                self.take_more();
            }
        };
        // A slow collector must not block shutdown.
        let _ = timeout(LAST_TIMEOUT, rest).await;
    }

    /// Waits for spans and collects them into the batch. Returns `false` once the queue is closed and empty.
    /// This method is cancellation safe.
    async fn gather(&mut self) -> bool {
        if self.together.is_empty() && self.spans.recv_many(&mut self.together, TOGETHER_MAX).await == 0 {
            return false;
        }
        if self.together.len() < TOGETHER_MAX {
            sleep(GATHER).await;
            self.take_more();
        }
        true
    }

    fn take_more(&mut self) {
        while self.together.len() < TOGETHER_MAX
            && let Ok(span) = self.spans.try_recv()
        {
            self.together.push(span);
        }
    }

    /// Exports the batch, with retries, or counts it as lost. Cancellation keeps an undelivered batch.
    async fn deliver(&mut self) {
        let mut attempt = 1;
        while let Err(status) = self.export().await {
            let backoff = Backoff::after(&status, attempt, getrandom::u32().unwrap_or(0));
            if !backoff.retries {
                self.told.lost.fetch_add(self.together.len() as u64, Ordering::Relaxed);
                self.together.clear();
            }
            self.complain(&format!("trace export failed with {:?}", status.code()), status.message());
            sleep(backoff.delay).await;
            if !backoff.retries {
                return;
            }
            attempt += 1;
        }
    }

    async fn export(&mut self) -> Result<(), Status> {
        let spans = self.together.clone();
        let count = u64::try_from(spans.len()).unwrap_or(u64::MAX);
        let scope_spans = vec![ScopeSpans { spans }];
        let resource_spans = vec![ResourceSpans { resource: Some(self.process.clone()), scope_spans }];
        let request = ExportTraceServiceRequest { resource_spans };
        let answer = self.collector.export(request).await?.into_inner();
        // OTLP forbids retrying a partial success.
        self.together.clear();
        let partial = answer.partial_success.unwrap_or_default();
        let refused = u64::try_from(partial.rejected_spans).unwrap_or(0).min(count);
        self.told.taken.fetch_add(count - refused, Ordering::Relaxed);
        self.told.lost.fetch_add(refused, Ordering::Relaxed);
        if refused > 0 || !partial.error_message.is_empty() {
            self.complain(
                &format!("the trace collector rejected {refused} of {count} spans"),
                &partial.error_message,
            );
        }
        Ok(())
    }

    fn complain(&mut self, event: &str, why: &str) {
        if self.complained.is_none_or(|last| last.elapsed() >= TELL_INTERVAL) {
            self.complained = Some(Instant::now());
            let lost = self.told.lost.load(Ordering::Relaxed);
            let why = &why[..why.floor_char_boundary(MESSAGE_BYTES_MAX)];
            tracing::warn!(collector = self.address, lost, why, "{event}");
        }
    }
}
