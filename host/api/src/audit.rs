//! Streams catalog changes and this node's local audit records to a `WatchAudit` client.

use super::{ApiError, access::matches_tenant, gate::ShutdownGate, tenancy, validate};
use quorate_catalog::{CatalogState, Principal};
use quorate_proto::v1::{self, watch_audit_response::Message};
use quorate_runtime::{NodeHandle, SlotGuard, watch_ended};
use quorate_types::GroupId;
use std::time::Duration;
use tokio::{
    sync::{broadcast::error::RecvError, mpsc},
    time::interval,
};
use tonic::Status;

/// The maximum number of messages that are queued for the client.
const QUEUED_MESSAGES_MAX: usize = 64;
/// How often the catalog is polled for new audit records.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The position of a change in the catalog's log: its index and ordinal.
type AuditPosition = (u64, u32);

/// Spawns a task that streams audit records until the client disconnects or loses its permission, or the node
/// stops. The quota `slot` is released when the task ends.
pub(super) fn start(
    node: NodeHandle,
    reader: Principal,
    request: v1::WatchAuditRequest,
    gate: ShutdownGate,
    slot: SlotGuard,
) -> Result<mpsc::Receiver<Result<v1::WatchAuditResponse, Status>>, ApiError> {
    let v1::WatchAuditRequest { tenant, after_index, after_ordinal } = request;
    if after_index == 0 && after_ordinal != 0 {
        return Err(validate::invalid("after_ordinal", "requires `after_index`"));
    }
    let in_flight = gate.enter()?;
    // The catalog emits no events. Watch it only to detect when this node stops receiving catalog changes,
    // which ends the watch.
    let mut catalog = node.requests.watch(GroupId::CATALOG)?;
    let mut refusals = node.authorizer.audit_log.subscribe();
    let mut seen = match after_index {
        0 => last_position(&node.tenants.local_state()).unwrap_or_default(),
        _ => (after_index, after_ordinal),
    };
    let (sender, receiver) = mpsc::channel(QUEUED_MESSAGES_MAX);
    tokio::spawn(async move {
        let _guards = (slot, in_flight);
        let mut poll_timer = interval(POLL_INTERVAL);
        // The first message is empty, and confirms that the watch has started.
        let mut messages = vec![None];
        loop {
            for message in messages {
                if !gate.send(&sender, Ok(v1::WatchAuditResponse { message })).await {
                    return;
                }
            }
            messages = tokio::select! {
                _ = poll_timer.tick() => changes_after(&node.tenants.local_state(), &reader, &tenant, &mut seen),
                refusal = refusals.recv() => match refusal {
                    Ok(refusal) if matches_tenant(&refusal.tenant, &tenant)
                        && node.tenants.local_state().audit_view(&reader).is_refusal_visible(&refusal) => {
                        vec![Some(Message::Refusal(tenancy::refusal(refusal)))]
                    }
                    Ok(_) => Vec::new(),
                    Err(RecvError::Lagged(count)) => vec![Some(Message::Missed(v1::EventsMissed { count }))],
                    Err(RecvError::Closed) => return,
                },
                item = catalog.recv() => {
                    if item == Err(RecvError::Closed) {
                        gate.send(&sender, Err(watch_ended(GroupId::CATALOG).into())).await;
                        return;
                    }
                    Vec::new()
                }
                error = gate.closed() => {
                    gate.send(&sender, Err(error)).await;
                    return;
                }
                () = sender.closed() => return,
            };
        }
    });
    Ok(receiver)
}

/// Returns the position of the newest audit record in the catalog.
fn last_position(state: &CatalogState) -> Option<AuditPosition> {
    state.audit().next_back().map(|record| (record.position.index, record.position.ordinal))
}

/// Returns the changes after `seen` that `reader` may see and that match the tenant filter, and advances
/// `seen`. A `Missed` message comes first if records in between were already dropped.
fn changes_after(
    state: &CatalogState,
    reader: &Principal,
    tenant: &str,
    seen: &mut AuditPosition,
) -> Vec<Option<Message>> {
    let records = state.audit_after(Some(*seen));
    let Some(last) = records.last() else { return Vec::new() };
    let gap = state.audit_has_gap_after(*seen).then_some(Message::Missed(v1::EventsMissed { count: 0 }));
    *seen = (last.position.index, last.position.ordinal);
    let view = state.audit_view(reader);
    let selected = records
        .into_iter()
        .filter(|record| view.is_visible(record) && matches_tenant(&record.tenant, tenant));
    gap.into_iter()
        .chain(selected.map(|record| Message::Change(tenancy::audit_record(record))))
        .map(Some)
        .collect()
}
