//! Tests of traces that span several nodes, as received by a mock collector.

use quorate_client::Client;
use quorate_end_to_end::{
    Cluster, Settings, memory,
    plain_http::{send_request, wait_for_replicas},
    wait,
};
use quorate_proto::traces::{
    ExportTraceServiceRequest, ExportTraceServiceResponse, KeyValue, Span,
    any_value::Value,
    trace_service_server::{TraceService, TraceServiceServer},
};
use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status, transport::Server};

const TRACE_ID: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const SPAN_ID: &str = "00f067aa0ba902b7";
const COMMANDS_PATH: &str = "/v1/groups/test/loud/commands";
/// The time that a node may take to exit while its collector is unresponsive. It is less than the ten seconds
/// after which shutdown is forced.
const EXIT_TIMEOUT: Duration = Duration::from_secs(8);

/// A mock OTLP collector that stores each exported span with the ID of its node.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<(String, Span)>>>);

fn string_attribute(attributes: &[KeyValue], key: &str) -> String {
    let found = attributes
        .iter()
        .find(|attributes| attributes.key == key)
        .and_then(|attributes| attributes.value.clone()?.value);
    match found {
        Some(Value::StringValue(text)) => text,
        other => panic!("{key} is {other:?} in {attributes:?}"),
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        for resource_spans in request.into_inner().resource_spans {
            let node = string_attribute(
                &resource_spans.resource.expect("a resource").attributes,
                "service.instance.id",
            );
            let spans = resource_spans.scope_spans.into_iter().flat_map(|scope| scope.spans);
            self.0.lock().expect("not poisoned").extend(spans.map(|span| (node.clone(), span)));
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

fn hex(id: &[u8]) -> String {
    id.iter().map(|byte| format!("{byte:02x}")).collect()
}

impl Collector {
    /// Starts a collector, and returns its address and a handle to it.
    async fn start() -> (String, Self) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let collector = Self::default();
        let service = TraceServiceServer::new(collector.clone());
        let server = Server::builder().add_service(service);
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        (address, collector)
    }

    /// Waits until a command sent under the span `parent` is applied. Returns the node that applied it, the
    /// `Submit` span and the `apply` span. Other nodes may have `Submit` spans too, because the leader can be
    /// unknown or change.
    async fn wait_for_apply(&self, parent: &str) -> (u64, Span, Span) {
        wait::until(&format!("a command with the parent span {parent} is applied"), async || {
            let spans = self.0.lock().expect("not poisoned");
            let is_call = |span: &Span| {
                span.name == "quorate.v1.Commands/Submit" && hex(&span.parent_span_id) == parent
            };
            for (node, call) in spans.iter().filter(|(_, span)| is_call(span)) {
                let applied = spans.iter().find(|(span_node, span)| {
                    span_node == node && span.name == "apply" && span.parent_span_id == call.span_id
                });
                if let Some((_, applied)) = applied {
                    return Ok((node.parse::<u64>().expect("a number"), call.clone(), applied.clone()));
                }
            }
            Err(format!("{spans:?}"))
        })
        .await
    }

    /// Waits for a child span of `parent` with this name on this node, and returns it.
    async fn wait_for_child(&self, parent: &str, node: u64, name: &str) -> Span {
        wait::until(&format!("node {node} exports the span {name} with the parent {parent}"), async || {
            let spans = self.0.lock().expect("not poisoned");
            let is_match = |(span_node, span): &&(String, Span)| {
                *span_node == node.to_string() && span.name == name && hex(&span.parent_span_id) == parent
            };
            spans.iter().find(is_match).map(|(_, span)| span.clone()).ok_or_else(|| format!("{spans:?}"))
        })
        .await
    }
}

fn configuration(collector: &str, extra: &str) -> String {
    format!("[traces]\ncollector = \"http://{collector}\"\n{extra}")
}

#[tokio::test(flavor = "multi_thread")]
async fn command_is_traced_from_client_across_nodes_to_plugin_log() {
    let (address, collector) = Collector::start().await;
    let configuration = configuration(&address, "");
    let cluster = Cluster::start_with(Settings { configuration, ..Settings::default() }).await;
    cluster.upload("faulty").await;
    cluster.create("loud", "faulty").await;
    wait_for_replicas(&cluster.addresses(), "loud").await;
    let leader = cluster.leader("loud").await;
    let follower: u64 = (1..=3).find(|node| *node != leader).expect("three nodes");
    // With priority 0, this node does not lead while the others are up, so it forwards commands.
    let node = follower.to_string();
    let priority_zero = ["group", "priority", "test/loud", "--node", &node, "--priority", "0"];
    assert_eq!(cluster.quorate(&priority_zero).code, 0);

    let traced = format!("traceparent: 00-{TRACE_ID}-{SPAN_ID}-01\r\ntracestate: vendor=1\r\n");
    let response =
        send_request(cluster.node(follower).address(), &format!("POST {COMMANDS_PATH}"), &traced, b"log 1")
            .await;
    assert_eq!(response.status, 200, "{response:?}");
    let http_span =
        collector.wait_for_child(SPAN_ID, follower, "POST /v1/groups/{tenant}/{group}/commands").await;
    assert_eq!(http_span.trace_state, "vendor=1");
    let (leader, submit_span, applied) = collector.wait_for_apply(&hex(&http_span.span_id)).await;
    assert_ne!(leader, follower);
    assert_eq!(string_attribute(&applied.attributes, "quorate.group"), "test/loud");
    let spans = [&http_span, &submit_span, &applied];
    assert!(spans.iter().all(|span| hex(&span.trace_id) == TRACE_ID && span.status.is_none()), "{spans:?}");
    assert!(http_span.start_time_unix_nano <= http_span.end_time_unix_nano, "{http_span:?}");
    let log_fields = format!("trace_id=\"{TRACE_ID}\" span_id=\"{}\"", hex(&applied.span_id));
    cluster.wait_for_log(leader, &log_fields).await;

    // The Rust client sends the command straight to the leader, on a batch stream that it shares with other
    // requests.
    let client = Client::connect(cluster.addresses()).await.expect("a node answers");
    let other = "00f067aa0ba902b8";
    let traced = client.in_trace(&format!("00-{TRACE_ID}-{other}-01"), "");
    traced.submit("test/loud", "log 1").await.expect("applied");
    collector.wait_for_apply(other).await;
    // A request without a trace context exports no spans.
    client.submit("test/loud", "log 1").await.expect("applied");
    let spans = collector.0.lock().expect("not poisoned");
    assert!(spans.iter().all(|(_, span)| hex(&span.trace_id) == TRACE_ID), "{spans:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn unresponsive_collector_only_causes_lost_spans() {
    // The kernel accepts connections to this socket, but nothing reads from them.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = silent.local_addr().expect("bound").to_string();
    let configuration = configuration(&address, "begun_per_million = 1000000\n");
    let started = Instant::now();
    let mut cluster = Cluster::start_with(Settings { nodes: 1, configuration, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    let client = Client::connect(cluster.addresses()).await.expect("a node answers");
    let rounds = async |rounds: usize| {
        for _ in 0..rounds {
            let submit = || client.submit("test/count", "add 1");
            let submitted = futures::future::join_all((0..1_000).map(|_| submit())).await;
            assert!(submitted.iter().all(Result::is_ok), "{submitted:?}");
        }
    };
    // Produce more spans than the export queue holds.
    rounds(10).await;
    let process = cluster.node(1).process().expect("the node is running");
    let before = memory::resident_bytes(process);
    rounds(10).await;
    let grown = memory::resident_bytes(process).saturating_sub(before);
    assert!(grown < 32 << 20, "memory grew by {grown} bytes");
    let metrics = send_request(cluster.node(1).address(), "GET /metrics", "", b"").await.body;
    let lost =
        metrics.lines().find_map(|line| line.strip_prefix("quorate_trace_spans_total{result=\"lost\"} "));
    assert!(lost.is_some_and(|lost| lost != "0"), "{metrics}");
    let shutdown_start = Instant::now();
    let status = cluster.node_mut(1).terminate();
    assert!(
        status.success() && shutdown_start.elapsed() < EXIT_TIMEOUT,
        "{status:?} after {:?}",
        shutdown_start.elapsed()
    );
    let warnings = cluster.node(1).log().matches("trace export failed").count();
    let minutes = usize::try_from(started.elapsed().as_secs() / 60).expect("fits in usize");
    assert!(warnings <= 1 + minutes, "{warnings} lines in {minutes} minutes");
}
