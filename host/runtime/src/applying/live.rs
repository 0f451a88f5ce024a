//! Drives a replica's live queries on its apply worker, where no change can slip between a read and its registration.
//! `quorate_node::live` makes the decisions, and an observer runs the queries.

use super::ApplyWorker;
use crate::{
    clock,
    replicas::{ApplyWork, LiveWork, ReplicaShared},
};
use quorate_node::live::{Batch, BatchReport, LiveAnswer, LiveId, LiveQueries, LiveStep};
use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::watch, task::AbortHandle};

/// The live queries of one replica. Dropping it ends their streams.
#[derive(Default)]
pub(super) struct LiveState {
    queries: LiveQueries,
    streams: BTreeMap<LiveId, watch::Sender<Option<LiveAnswer>>>,
    /// The pending wake-up, and its monotonic time.
    timer: Option<(Duration, AbortHandle)>,
}

/// A batch on its way through an observer. It reports back when it is dropped, so also after a panic.
pub(crate) struct LiveBatch {
    pub(super) batch: Batch,
    /// `None` if the observer has failed.
    pub(super) report: Option<BatchReport>,
    replica: Weak<ReplicaShared>,
}

impl Drop for LiveBatch {
    fn drop(&mut self) {
        if let Some(replica) = self.replica.upgrade() {
            let lane = self.batch.lane();
            replica.send_to_apply(ApplyWork::Live(
                self.report.take().map_or(LiveWork::Failed(lane), |report| LiveWork::Finished(lane, report)),
            ));
        }
    }
}

impl LiveState {
    /// Ends all streams, so that their clients try another node.
    fn close_all(&mut self) {
        mem::take(&mut self.streams).into_keys().for_each(|id| self.queries.close(id));
    }
}

impl ApplyWorker {
    pub(super) fn handle_live(&mut self, work: LiveWork) {
        let (live, now) = (self.live.get_or_insert_default(), clock::monotonic());
        match work {
            LiveWork::Open { id, request, answers } => {
                live.queries.open(id, request);
                live.streams.insert(id, answers);
            }
            LiveWork::SetCaller(id, caller) => live.queries.set_caller(now, id, caller),
            LiveWork::Close(id) => {
                live.queries.close(id);
                live.streams.remove(&id);
            }
            LiveWork::Finished(lane, report) => {
                let answers = live.queries.finish(now, lane, report);
                self.handles.metrics.live_reruns.add(live.queries.take_rerun_count());
                for answer in answers {
                    if let Some(stream) = live.streams.get(&answer.id) {
                        stream.send_replace(Some(answer));
                    }
                }
            }
            LiveWork::Failed(lane) => {
                live.queries.finish(now, lane, BatchReport::default());
                live.close_all();
            }
            LiveWork::Woken => live.timer = None,
        }
    }

    /// Passes the replica's changes to its live queries, and starts those that are due.
    pub(super) fn poll_live(&mut self) {
        let Some(mut live) = self.live.take() else { return };
        let (now, is_unused) = (clock::now(), live.queries.is_unused());
        let mut step = self.applier.poll_live(now, &mut live.queries);
        while let Some(LiveStep::Run(batch)) = step {
            self.observers.run_live(LiveBatch { batch, report: None, replica: Arc::downgrade(&self.shared) });
            step = self.applier.poll_live(now, &mut live.queries);
        }
        match step {
            None => live.close_all(),
            Some(LiveStep::WakeAt(at)) if live.timer.as_ref().is_none_or(|(pending, _)| at < *pending) => {
                let timer =
                    self.schedule_work(at.saturating_sub(now.monotonic), ApplyWork::Live(LiveWork::Woken));
                if let Some((_, previous)) = live.timer.replace((at, timer)) {
                    previous.abort();
                }
            }
            Some(_) => {}
        }
        self.live = (!is_unused).then_some(live);
    }
}
