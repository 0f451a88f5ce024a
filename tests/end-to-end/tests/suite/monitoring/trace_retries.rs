//! Tests of trace export to a collector that rejects spans and throttles the node.

use quorate_end_to_end::{Cluster, Settings, plain_http::send_request, wait};
use quorate_proto::traces::{
    ExportTracePartialSuccess, ExportTraceServiceRequest, ExportTraceServiceResponse,
    trace_service_server::{TraceService, TraceServiceServer},
};
use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Code, Request, Response, Status, transport::Server};
use tonic_types::{ErrorDetails, StatusExt};

/// The retry delay that the collector requests. It is longer than the node's own initial backoff.
const THROTTLE_DELAY: Duration = Duration::from_secs(2);

#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<(Instant, ExportTraceServiceRequest)>>>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let mut requests = self.0.lock().expect("not poisoned");
        requests.push((Instant::now(), request.into_inner()));
        let partial_success = match requests.len() {
            1 => Some(ExportTracePartialSuccess {
                rejected_spans: 1,
                error_message: "span too old".to_owned(),
            }),
            2 => {
                let details = ErrorDetails::with_retry_info(Some(THROTTLE_DELAY));
                return Err(Status::with_error_details(Code::ResourceExhausted, "busy", details));
            }
            _ => None,
        };
        Ok(Response::new(ExportTraceServiceResponse { partial_success }))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn throttled_span_export_is_retried_and_partially_accepted_export_is_logged() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let collector = Collector::default();
    let server = Server::builder().add_service(TraceServiceServer::new(collector.clone()));
    tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
    let configuration = format!("[traces]\ncollector = \"http://{address}\"\nbegun_per_million = 1000000\n");
    let cluster = Cluster::start_with(Settings { nodes: 1, configuration, ..Settings::default() }).await;
    let node = cluster.node(1);

    let [partial, throttled, retry] = wait::until("three exports arrive", async || {
        send_request(node.address(), "POST /v1/groups/test/missing/commands", "", b"add 1").await;
        collector.0.lock().expect("not poisoned").first_chunk().cloned().ok_or_else(|| "too few".to_owned())
    })
    .await;
    assert!(retry.1 == throttled.1, "the throttled batch was dropped");
    assert!(retry.0 - throttled.0 >= THROTTLE_DELAY);
    assert_ne!(partial.1, throttled.1);
    let metrics = send_request(node.address(), "GET /metrics", "", b"").await.body;
    assert!(metrics.contains("quorate_trace_spans_total{result=\"lost\"} 1\n"), "{metrics}");
    assert!(node.log().contains("span too old"), "{}", node.log());
}
