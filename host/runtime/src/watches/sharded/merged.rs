//! Drives the merge of a sharded watch: runs one event feed per range, and reads the catalog when the merge
//! asks for it.
//!
//! A *round* is a numbered linearizable read of the catalog and the ranges. The merge requests one when a
//! range's bounds have changed, to keep the events of a moved key in order.

use super::wire;
use crate::{
    Deadline, RequestError,
    watches::{Source, Watch, Watches, watch_ended},
};
use futures::StreamExt;
use quorate_node::watching::{FeedPage, Merge, MergeEffect, MergeRefusal, WatchMessage, WatchSpec};
use quorate_proto::peer::v1::{OpenFeed, events_reply::Reply, events_request::Request, open_feed::Start};
use quorate_types::{GroupId, GroupName};
use std::{collections::BTreeMap, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
};

/// The watch ends if a range or the catalog is unavailable for this long.
const OUTAGE_MAX: Duration = Duration::from_secs(10);
/// The delay before a broken feed is reopened.
const REOPEN_DELAY: Duration = Duration::from_millis(20);

enum Input {
    Page(GroupId, FeedPage),
    /// This node's catalog is current as of this round.
    Catalog(u64),
}

/// Unbounded, because each input answers a request of the merge.
type InputSender = mpsc::UnboundedSender<Result<Input, RequestError>>;

pub(in crate::watches) struct MergedSource {
    pub(in crate::watches) merge: Merge,
    watches: Watches,
    group: GroupId,
    name: GroupName,
    /// The request for every feed, without its starting point.
    template: OpenFeed,
    /// Each range's feed: the channel that requests its read rounds, and its task.
    feeds: BTreeMap<GroupId, (watch::Sender<u64>, AbortHandle)>,
    /// Aborts the tasks when the watch is dropped.
    tasks: JoinSet<()>,
    input_sender: InputSender,
    input_receiver: mpsc::UnboundedReceiver<Result<Input, RequestError>>,
    catalog_applied: watch::Receiver<u64>,
}

impl Watches {
    /// Opens a watch of all ranges of a sharded group, wherever they are. See [`open`](Self::open).
    ///
    /// # Errors
    /// If the starting point is not available, or the catalog or a range does not respond in time.
    pub async fn open_sharded(
        &self,
        group: GroupId,
        name: &GroupName,
        spec: &WatchSpec,
        batch_delay: Duration,
        deadline: Deadline,
    ) -> Result<Watch, RequestError> {
        let catalog_applied = self.requests.router.replica(GroupId::CATALOG)?.shared.applied.subscribe();
        let merge =
            Merge::open(spec, &self.current_ranges(group, deadline).await?).map_err(
                |refusal| match refusal {
                    MergeRefusal::RangeRequired => RequestError::RangeRequired { name: name.clone() },
                    MergeRefusal::Retention(refusal) => {
                        RequestError::RetentionRefused { name: name.to_string(), refusal }
                    }
                },
            )?;
        let template = OpenFeed {
            topics: spec.topics.names().map(str::to_owned).collect(),
            strict: spec.is_strict,
            gathering_us: u64::try_from(batch_delay.as_micros()).unwrap_or(u64::MAX),
            start: None,
        };
        let (input_sender, input_receiver) = mpsc::unbounded_channel();
        let mut source = Box::new(MergedSource {
            merge,
            watches: self.clone(),
            group,
            name: name.clone(),
            template,
            feeds: BTreeMap::new(),
            tasks: JoinSet::new(),
            input_sender,
            input_receiver,
            catalog_applied,
        });
        let mut first = Vec::new();
        while first.is_empty() {
            first = timeout(deadline.remaining(), source.next()).await.map_err(|_| {
                RequestError::DeadlineExceeded {
                    waiting_for: format!("the ranges of {name}"),
                    waited: deadline.elapsed(),
                }
            })??;
        }
        Ok(Watch::new(Source::Merged(source), first, spec))
    }
}

impl MergedSource {
    /// Returns the messages that are ready, or waits for one input, which may yield none. Cancellation safe.
    pub(in crate::watches) async fn next(&mut self) -> Result<Vec<WatchMessage>, RequestError> {
        let messages = self.step();
        if !messages.is_empty() {
            return Ok(messages);
        }
        let input = tokio::select! {
            biased;
            changed = self.catalog_applied.changed() => changed.ok().map(|()| Ok(Input::Catalog(0))),
            input = self.input_receiver.recv() => input,
        };
        match input.ok_or_else(|| watch_ended(self.group))?? {
            Input::Page(range, page) => self.merge.push_page(range, page),
            Input::Catalog(round) => {
                let updated = self.merge.update_ranges(&self.watches.range_set(self.group)?, round);
                updated.map_err(|refusal| RequestError::RetentionRefused {
                    name: self.name.to_string(),
                    refusal,
                })?;
            }
        }
        Ok(self.step())
    }

    fn step(&mut self) -> Vec<WatchMessage> {
        while self.tasks.try_join_next().is_some() {}
        let messages = self.merge.messages();
        self.merge.effects().into_iter().for_each(|effect| self.execute(effect));
        messages
    }

    fn execute(&mut self, effect: MergeEffect) {
        match effect {
            MergeEffect::Open { range, start } => {
                let open = OpenFeed { start: wire::encode_start(start), ..self.template.clone() };
                let rounds = watch::Sender::new(0);
                let feed =
                    run_feed(self.watches.clone(), range, open, rounds.clone(), self.input_sender.clone());
                self.feeds.insert(range, (rounds, self.tasks.spawn(feed)));
            }
            MergeEffect::Read { range, round } => {
                if let Some((rounds, _)) = self.feeds.get(&range) {
                    rounds.send_replace(round);
                }
            }
            MergeEffect::Close { range } => {
                if let Some((_, task)) = self.feeds.remove(&range) {
                    task.abort();
                }
            }
            MergeEffect::ReadCatalog { round } => {
                let (requests, input_sender) = (self.watches.requests.clone(), self.input_sender.clone());
                self.tasks.spawn(async move {
                    let read = requests.barrier(GroupId::CATALOG, Deadline::after(OUTAGE_MAX)).await;
                    let _ = input_sender.send(read.map(|()| Input::Catalog(round)));
                });
            }
        }
    }
}

/// Forwards the pages of a range until it is deleted. If its replica fails or moves, the feed continues on
/// another.
async fn run_feed(
    watches: Watches,
    range: GroupId,
    mut open: OpenFeed,
    rounds: watch::Sender<u64>,
    input_sender: InputSender,
) {
    loop {
        let opened = watches.call_range(
            range,
            Request::Open(open.clone()),
            Some(&rounds),
            Deadline::after(OUTAGE_MAX),
        );
        let (mut reply, mut replies) = match opened.await {
            Ok(Some((first, replies))) => (Some(first), replies),
            Ok(None) => return,
            Err(error) => return drop(input_sender.send(Err(error))),
        };
        while let Some(Reply::Page(page)) = reply {
            if let Some(last) = page.messages.iter().rfind(|message| !message.cursor.is_empty()) {
                open.start = Some(Start::After(last.cursor.clone()));
            }
            let _ = input_sender.send(Ok(Input::Page(range, wire::decode_page(page))));
            reply = replies.next().await.and_then(|reply| reply.reply);
        }
        if let Some(Reply::Failure(failure)) = reply
            && let Some(error) = wire::final_error(&failure)
        {
            return drop(input_sender.send(Err(error)));
        }
        sleep(REOPEN_DELAY).await;
    }
}
