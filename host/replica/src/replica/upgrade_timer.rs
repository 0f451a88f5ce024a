//! Fires the timer with which a store machine learns, in the log entry of an upgrade, that it takes over a
//! state.

use super::{ReplicaStart, store::refuse_growth};
use crate::{
    Overlay, ReplicaFault,
    execution::{ApplyInstance, Task},
    ports::{AppliedPoint, Call, CallFailure, Outcome, StoreView, Trap, TrapKind},
};
use quorate_types::Position;
use std::sync::Arc;

/// The ID of the upgrade timer if the previous plugin did not request it.
pub const FIRST_UPGRADE_TIMER: u64 = (1 << 31) - 2;
/// The ID of the upgrade timer if the previous plugin also requested it.
pub const REPEATED_UPGRADE_TIMER: u64 = (1 << 31) - 1;

/// Fires the upgrade timer of `next`'s plugin at `point`, if the plugin requests it. `was_requested` is whether
/// the previous plugin did.
///
/// Returns the overlay for the migration, which holds the call's writes, and updates the timers of `point`.
/// The call has the limits of a command, and its log lines go to `next`'s sink. The inner error fails the
/// upgrade, and leaves `point` unchanged.
///
/// # Errors
/// If the host fails.
pub fn fire_upgrade_timer(
    next: &ReplicaStart,
    was_requested: bool,
    point: &mut AppliedPoint,
    view: Arc<dyn StoreView>,
) -> Result<Result<Overlay, CallFailure>, ReplicaFault> {
    if !next.plugin.requests_upgrade_timer() {
        return Ok(Ok(Overlay::for_migration(view, &next.limits)));
    }
    let timer = Task::Timer(if was_requested { REPEATED_UPGRADE_TIMER } else { FIRST_UPGRADE_TIMER });
    let position = Position { ordinal: 0, ..point.position() };
    let mut instance = ApplyInstance::start(next, point.range.as_ref())?;
    let fired = timer.perform(next, &mut instance, position, Overlay::new(view, &next.limits), &point.timers);
    let (call, mut overlay) = fired.map_err(ReplicaFault::context("firing the upgrade timer"))?;
    if !call.logs.is_empty() {
        next.log_sink.write(position.index, &call.logs);
    }
    instance.write_logs(position);
    if let Some(failure) = failure_of(&call) {
        return Ok(Err(failure));
    }
    if let Some(refusal) = refuse_growth(point, &overlay)? {
        return Ok(Err(CallFailure::Refused(refusal)));
    }
    point.timers.apply_changes(&call.timers, position.time_ms, &next.limits);
    overlay.commit_command();
    overlay.use_migration_limit(&next.limits);
    Ok(Ok(overlay))
}

fn failure_of(call: &Call) -> Option<CallFailure> {
    match &call.outcome {
        Outcome::Rejection(reason) => {
            // The text reaches terminals and the audit log.
            let reason = String::from_utf8_lossy(reason).replace(char::is_control, " ");
            Some(CallFailure::Refused(format!("its upgrade timer failed: {reason}")))
        }
        Outcome::Trapped(Trap { kind, message }) => {
            let message = format!("in its upgrade timer: {message}");
            Some(CallFailure::Trapped(Trap { kind: *kind, message }))
        }
        _ if call.events.is_empty() && call.messages.is_empty() => None,
        _ => {
            let message = "its upgrade timer must not emit events or send messages".to_owned();
            Some(CallFailure::Trapped(Trap { kind: TrapKind::NotAllowed, message }))
        }
    }
}
