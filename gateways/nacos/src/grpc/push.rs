//! Runs the per-connection task that sends pushes and checks that the client is alive.

use super::payload::server_request;
use crate::connections::{Connection, Subject};
use crate::gateway::Gateway;
use crate::service_info::{PUSH_CACHE_MS, service_info};
use crate::wire::Payload;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// A client that has been silent for this long is sent a liveness probe.
const PROBE_AFTER_MS: u64 = 20_000;
/// A client that does not answer the probe within this time is disconnected.
const PROBE_TIMEOUT_MS: u64 = 5_000;

/// Sends due pushes and liveness probes to a client until its connection closes.
pub(crate) async fn run_push_loop(gateway: Arc<Gateway>, connection: Arc<Connection>) {
    let mut probe_sent_ms: Option<u64> = None;
    loop {
        let now_ms = connection.now_ms();
        let last_contact_ms = connection.last_contact_ms();
        let is_probe_pending = probe_sent_ms.is_some_and(|probe_sent_ms| probe_sent_ms > last_contact_ms);
        let deadline_ms = if is_probe_pending {
            probe_sent_ms.unwrap_or_default() + PROBE_TIMEOUT_MS
        } else {
            last_contact_ms + PROBE_AFTER_MS
        };
        if deadline_ms <= now_ms {
            if is_probe_pending {
                connection.close();
                return;
            }
            probe_sent_ms = Some(now_ms);
            connection.send(server_request("ClientDetectionRequest", "alive", json!({}))).await;
            continue;
        }
        let wake_ms = connection.next_push_ms().unwrap_or(u64::MAX).min(deadline_ms);
        tokio::select! {
            () = connection.push_scheduled() => {}
            () = sleep(Duration::from_millis(wake_ms.saturating_sub(now_ms))) => {}
            () = connection.closed().cancelled() => return,
        }
        for (request_id, subject) in connection.take_due_pushes() {
            match build_push(&gateway, &connection, request_id, &subject) {
                Some(payload) => {
                    gateway.metrics.record_push(subject.kind());
                    connection.send(payload).await;
                }
                None => {
                    connection.acknowledge_push(request_id);
                }
            }
        }
    }
}

/// Builds a push with the latest state of `subject`. Returns `None` if the client has unsubscribed.
fn build_push(
    gateway: &Gateway,
    connection: &Connection,
    request_id: u64,
    subject: &Subject,
) -> Option<Payload> {
    let request_id = request_id.to_string();
    match subject {
        Subject::Service(service) => {
            let clusters = connection.subscribed_clusters(service)?;
            let view = gateway
                .naming
                .for_namespace(&service.namespace)
                .cached_view_for(service, &connection.profile().labels.ip)?;
            let info = service_info(&view, &service.name, &clusters, false, PUSH_CACHE_MS);
            let fields = json!({
                "module": "naming",
                "namespace": service.namespace,
                "serviceName": service.name,
                "groupName": service.group,
                "serviceInfo": info,
            });
            Some(server_request("NotifySubscriberRequest", &request_id, fields))
        }
        Subject::Config(config) => {
            let mut fields = json!({ "module": "config", "dataId": config.data_id, "group": config.group });
            if let Some(namespace) = connection.listened_namespace(config)? {
                fields["tenant"] = namespace.into();
            }
            Some(server_request("ConfigChangeNotifyRequest", &request_id, fields))
        }
    }
}
