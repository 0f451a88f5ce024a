//! Runs the placement driver while this node leads the catalog.

use super::{Placement, effects};
use crate::clock;
use quorate_node::placement::{Driver, DriverEffect, DriverInput, DriverPolicy, DriverView, Inspection};
use quorate_types::GroupId;
use std::{iter, sync::Arc, time::Duration};
use tokio::{
    sync::{oneshot, watch},
    task::{JoinError, JoinSet},
    time::sleep,
};

/// The delay after a step, during which reports and catalog changes accumulate for the next step.
pub(super) const STEP_DELAY: Duration = Duration::from_millis(10);
/// The delay before a driver that panicked is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(10);

/// A request for an `Inspection` of the driver's state that is based on fresh node reports. It is dropped if
/// this node runs no driver.
pub(super) type InspectionRequest = oneshot::Sender<Arc<Inspection>>;

impl Placement {
    /// Runs a new driver for each term. `elected` signals that any local replica has become a leader.
    pub(crate) async fn run(self: Arc<Self>, mut elected: watch::Receiver<()>) {
        loop {
            if let Some(term) = self.leading_term() {
                tracing::debug!(term, "placement driver started");
                let ended = self.drive(term).await;
                self.stats().driver = None;
                if let Err(error) = ended {
                    tracing::error!(%error, "placement driver failed; restarting it");
                    sleep(RESTART_DELAY).await;
                }
                continue;
            }
            self.inspection_requests().clear();
            tokio::select! {
                Ok(()) = elected.changed() => {}
                () = self.requested.notified() => {}
            }
        }
    }

    pub(super) fn leading_term(&self) -> Option<u64> {
        let leader = self.registry.get(GroupId::CATALOG)?.shared.leading()?;
        self.health.is_intact().then_some(leader.applied.term)
    }

    async fn drive(self: &Arc<Self>, term: u64) -> Result<(), JoinError> {
        let applied = self.registry.get(GroupId::CATALOG).map(|replica| replica.shared.applied.subscribe());
        let Some(mut applied) = applied else { return Ok(()) };
        let driver = Driver::new(self.cluster.node(), DriverPolicy::default(), clock::monotonic());
        let mut state = TermState { driver, inputs: Vec::new(), inspections: Vec::new() };
        // Dropped with the driver, so that no result reaches its successor.
        let mut calls = JoinSet::new();
        while self.leading_term() == Some(term) {
            for input in iter::from_fn(|| calls.try_join_next()) {
                state.inputs.push(input?);
            }
            applied.mark_unchanged();
            let placement = self.clone();
            let step = self.background.handle().spawn_blocking(move || (state.step(&placement), state));
            let ((due, wake_at), stepped) = step.await?;
            state = stepped;
            due.into_iter().for_each(|effect| effects::execute(self, term, effect, &mut calls));

            sleep(STEP_DELAY).await;
            tokio::select! {
                Some(input) = calls.join_next() => state.inputs.push(input?),
                Ok(()) = applied.changed() => {}
                () = self.requested.notified() => {}
                () = sleep(wake_at.saturating_sub(clock::monotonic())) => {}
            }
        }
        Ok(())
    }
}

/// The state of one term. It moves to a background thread for each step, because a step may plan.
struct TermState {
    driver: Driver,
    inputs: Vec<DriverInput>,
    /// Pending inspection requests, each with the time at which its reports were requested.
    inspections: Vec<(Duration, InspectionRequest)>,
}

impl TermState {
    /// Returns the effects to execute, and the monotonic time of the next step.
    fn step(&mut self, placement: &Placement) -> (Vec<DriverEffect>, Duration) {
        let Self { driver, inputs, inspections } = self;
        let time = clock::now();
        let (now, before) = (time.monotonic, driver.metrics());
        inputs.drain(..).for_each(|input| driver.handle(now, input));
        for request in placement.inspection_requests().drain(..) {
            driver.refresh(now);
            inspections.push((now, request));
        }

        let members = placement.catalog.raft_configuration().members;
        let catalog = placement.cluster.catalog_state();
        let view = DriverView { catalog: &catalog, catalog_members: &members, wall_ms: time.wall_ms };
        let mut effects = Vec::new();
        let wake_at = driver.decide(now, &view, &mut effects);
        placement.stats().record_step(&before, driver.metrics(), clock::monotonic().saturating_sub(now));

        inspections.retain(|(_, request)| !request.is_closed());
        let ready: Vec<_> = inspections.extract_if(.., |(since, _)| driver.is_refreshed(*since)).collect();
        if !ready.is_empty() {
            let inspection = Arc::new(driver.inspect(now, &view));
            for (_, request) in ready {
                // The caller may have timed out.
                let _ = request.send(inspection.clone());
            }
        }
        (effects, wake_at)
    }
}
