//! Reads the entries of other logs on which a restore point depends.

use super::{Replay, ReplayContext, ReplayOptions, base::DecodedBase, cursor::decode, older_base, run};
use crate::{
    Progress, Result,
    archive::{Archive, RestorePoint},
    plan::cut::joint::{Dependencies, Dependency},
};
use quorate_replica::{Command, EntryBody, Order, RangeOrder, ports::AppliedPoint, tables::LoggedCause};
use quorate_types::GroupId;

/// Reads the causes in a point's base and in the entries after it. `ranges` are the restored ranges of its group.
pub(crate) async fn read_dependencies(
    archive: &Archive,
    point: &RestorePoint,
    ranges: &[GroupId],
    options: &ReplayOptions,
    progress: &Progress,
) -> Result<Dependencies> {
    if !point.history.uses_messages {
        return Ok(Dependencies::default());
    }
    let mut point = RestorePoint { history: archive.expand(&point.history).await?, ..*point };
    loop {
        match read_from_base(archive, &point, ranges, options, progress).await {
            // Fall back to an older base silently. The restore reports the damage if it needs that base too.
            Err(error) => point.base = older_base(&point.history, &error)?,
            dependencies => return dependencies,
        }
    }
}

async fn read_from_base(
    archive: &Archive,
    point: &RestorePoint,
    ranges: &[GroupId],
    options: &ReplayOptions,
    progress: &Progress,
) -> Result<Dependencies> {
    let base = DecodedBase::read(archive, &point.history, point.base).await?;
    let (mut dependencies, mut merged_at) = (Dependencies::default(), None);
    add_state(&mut dependencies, &base.header.point);
    let mut log = archive.read_log(&point.history, point.base.index + 1, point.index)?;
    while let Some(batch) = log.next().await? {
        for entry in &batch.entries {
            match decode(entry)?.body {
                EntryBody::Commands { time_ms, commands } => {
                    for command in &commands {
                        if let Command::Message(command) = command
                            && let Some(cause) = LoggedCause::from_command(command, time_ms)
                        {
                            add(&mut dependencies, Some(entry.index), &cause);
                        }
                    }
                }
                EntryBody::Order { order: Order::Range(order), .. } => {
                    if matches!(&*order, RangeOrder::Adopt(part) if !ranges.contains(&part.slice.source)) {
                        merged_at = Some(entry.index);
                    }
                }
                _ => {}
            }
        }
    }
    // The causes of a range that has been merged and removed are only in its slices.
    let Some(merged_at) = merged_at else { return Ok(dependencies) };
    let add_merged = move |context: &ReplayContext| -> Result<Dependencies> {
        let mut replay = Replay::start(context, &base, merged_at)?;
        replay.run_to_tolerating_mismatch(merged_at)?;
        add_state(&mut dependencies, replay.machine.replayer.applied());
        Ok(dependencies)
    };
    run(archive, &point.history, options, progress, add_merged).await
}

fn add_state(dependencies: &mut Dependencies, point: &AppliedPoint) {
    point.tables.messages.causes().for_each(|cause| add(dependencies, None, cause));
}

fn add(dependencies: &mut Dependencies, entry: Option<u64>, cause: &LoggedCause) {
    let dependency = Dependency { group: GroupId(cause.group), index: cause.index, time_ms: cause.time_ms };
    dependencies.add(entry, &cause.partner, dependency);
}
