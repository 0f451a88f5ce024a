//! Runs the per-connection task that sends pushes and checks that the client is alive.

use super::{Connection, Subject};
use crate::gateway::Gateway;
use crate::grpc::payload::request;
use crate::service_info::{PUSHED_CACHE_MS, service_info};
use crate::wire::Payload;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// A client that has been silent for this long is sent a liveness probe.
const SILENCE_MS: u64 = 20_000;
/// A client that does not answer the probe within this time is disconnected.
const ANSWER_MS: u64 = 5_000;

/// Sends due pushes and liveness probes to a client until its connection closes.
pub(crate) async fn push(gateway: Arc<Gateway>, connection: Arc<Connection>) {
    let mut asked_ms: Option<u64> = None;
    loop {
        let now_ms = connection.now_ms();
        let heard_ms = connection.heard_ms();
        let is_asked = asked_ms.is_some_and(|asked_ms| asked_ms > heard_ms);
        let silence_ends_ms =
            if is_asked { asked_ms.unwrap_or_default() + ANSWER_MS } else { heard_ms + SILENCE_MS };
        if silence_ends_ms <= now_ms {
            if is_asked {
                connection.end();
                return;
            }
            asked_ms = Some(now_ms);
            connection.tell(request("ClientDetectionRequest", "alive", json!({}))).await;
            continue;
        }
        let wake_ms = connection.next_push_ms().unwrap_or(u64::MAX).min(silence_ends_ms);
        tokio::select! {
            () = connection.changed() => {}
            () = sleep(Duration::from_millis(wake_ms.saturating_sub(now_ms))) => {}
            () = connection.ended().cancelled() => return,
        }
        for (number, subject) in connection.take_pushes() {
            match payload(&gateway, &connection, number, &subject) {
                Some(payload) => connection.tell(payload).await,
                None => connection.answered(number),
            }
        }
    }
}

/// Builds a push with the latest state of `subject`. Returns `None` if the client has unsubscribed.
fn payload(gateway: &Gateway, connection: &Connection, number: u64, subject: &Subject) -> Option<Payload> {
    let number = number.to_string();
    match subject {
        Subject::Service(service) => {
            let clusters = connection.subscribed(service)?;
            let view = gateway.naming.of(&service.namespace).known(service)?;
            let info = service_info(&view, &service.name, &clusters, false, PUSHED_CACHE_MS);
            let fields = json!({
                "module": "naming",
                "namespace": service.namespace,
                "serviceName": service.name,
                "groupName": service.group,
                "serviceInfo": info,
            });
            Some(request("NotifySubscriberRequest", &number, fields))
        }
        Subject::Config(config) => {
            let mut fields = json!({ "module": "config", "dataId": config.data_id, "group": config.group });
            if let Some(namespace) = connection.listened(config)? {
                fields["tenant"] = namespace.into();
            }
            Some(request("ConfigChangeNotifyRequest", &number, fields))
        }
    }
}
