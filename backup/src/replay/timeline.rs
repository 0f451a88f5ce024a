//! Reconstructs which keys a range owned at each index.

use super::{Replay, ReplayContext, ReplayOptions, base::DecodedBase, older_base, run};
use crate::{
    Progress, Result,
    archive::Archive,
    plan::{
        BaseName, History,
        cut::{KeyOwnership, Timeline, TimelineStep},
        sharded::ArchivedRange,
    },
};
use quorate_replica::{EntryBody, Order};

/// Reads a range's timeline from its base up to index `last`. The plugin chooses the borders of slices, so
/// the log must be replayed, but only up to its last resharding entry.
pub(crate) async fn read_timeline(
    archive: &Archive,
    range: &ArchivedRange<'_>,
    last: u64,
    options: &ReplayOptions,
    progress: &Progress,
) -> Result<Timeline> {
    let (history, mut base) = (archive.expand(range.history).await?, range.base);
    loop {
        match read_timeline_from(archive, &history, base, last, options, progress).await {
            // Fall back to an older base silently. The restore reports the damage if it needs that base too.
            Err(error) => base = older_base(&history, &error)?,
            timeline => return timeline,
        }
    }
}

async fn read_timeline_from(
    archive: &Archive,
    history: &History,
    name: BaseName,
    last: u64,
    options: &ReplayOptions,
    progress: &Progress,
) -> Result<Timeline> {
    let base = DecodedBase::read(archive, history, name).await?;
    let initial = KeyOwnership::from_range_state(base.header.point.range.as_deref());
    let steps = match last_range_order_index(archive, history, name.index + 1, last).await? {
        Some(end) => {
            run(archive, history, options, progress, move |context| steps(context, &base, end)).await?
        }
        None => Vec::new(),
    };
    Ok(Timeline { initial, steps, last })
}

async fn last_range_order_index(
    archive: &Archive,
    history: &History,
    first: u64,
    last: u64,
) -> Result<Option<u64>> {
    let (mut log, mut found) = (archive.read_log(history, first, last)?, None);
    while let Some(batch) = log.next().await? {
        for entry in batch.entries.iter().filter(|entry| EntryBody::is_order(&entry.data)) {
            if let Ok(EntryBody::Order { order: Order::Range(_), .. }) = EntryBody::decode(&entry.data) {
                found = Some(entry.index);
            }
        }
    }
    Ok(found)
}

fn steps(context: &ReplayContext, base: &DecodedBase, last: u64) -> Result<Vec<TimelineStep>> {
    let (mut replay, mut steps) = (Replay::start(context, base, last)?, Vec::new());
    let mut previous = base.header.point.range.clone();
    while replay.step()?.is_some() {
        let point = replay.machine.replayer.applied();
        if point.range != previous {
            previous.clone_from(&point.range);
            steps.push(TimelineStep {
                index: point.index,
                time_ms: point.time_ms,
                ownership: KeyOwnership::from_range_state(previous.as_deref()),
            });
        }
    }
    Ok(steps)
}
