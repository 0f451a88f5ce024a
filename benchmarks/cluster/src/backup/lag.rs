//! Measures the lag of log archiving, by comparing acknowledged commands with `backup list`.

use super::setup::{GROUP, Setup};
use crate::figures::log_progress;
use quorate_end_to_end::memory;
use std::{
    cell::RefCell,
    time::{Duration, Instant},
};

const DURATION: Duration = Duration::from_secs(35);
const COMMAND_INTERVAL: Duration = Duration::from_millis(2);
const LIST_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Lag {
    /// The greatest age of an acknowledged command that could not yet be restored.
    pub(super) worst: Duration,
    /// The peak resident memory of `backup run`.
    pub(super) client_bytes: u64,
    /// An index that can only be restored by replaying the log.
    pub(super) archived_index: u64,
}

pub(super) async fn measure(setup: &Setup) -> Lag {
    // The interval makes a base backup run during the measurement, to check that it does not delay log
    // archiving.
    let arguments = format!("run archive {GROUP} --continuous --every 15s");
    log_progress(&format!("quorate backup {arguments}"));
    let mut run = setup.spawn(&arguments);
    let acknowledged = RefCell::new(Vec::new());
    let started = Instant::now();
    let write = async {
        while started.elapsed() < DURATION {
            let submitted =
                setup.client.submit(GROUP, "put small value").await.expect("the command is acknowledged");
            acknowledged.borrow_mut().push((submitted.position.index, Instant::now()));
            tokio::time::sleep(COMMAND_INTERVAL).await;
        }
    };
    let (mut worst, mut archived) = (Duration::ZERO, 0);
    let observe = async {
        while started.elapsed() < DURATION {
            assert!(run.is_running(), "{}", run.log());
            let listing = setup.spawn("list archive --output json").finish().await.json();
            // `archived` still comes from the previous `backup list`, which makes the measured lag an upper
            // bound.
            if let Some((_, time)) = acknowledged.borrow().iter().find(|(index, _)| *index > archived) {
                worst = worst.max(time.elapsed());
            }
            let newest = listing["groups"][0]["ranges"].as_array().and_then(|ranges| ranges.last());
            archived = newest.and_then(|range| range["last_index"].as_u64()).expect("a restorable range");
            tokio::time::sleep(LIST_INTERVAL).await;
        }
    };
    tokio::join!(write, observe);
    // The last index of a restorable range may be that of a base backup, which needs no replay.
    Lag { worst, client_bytes: memory::peak_bytes(run.id()), archived_index: archived - 1 }
}
