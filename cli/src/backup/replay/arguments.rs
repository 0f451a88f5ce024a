//! The options of `quorate replay`, and the part of the history that they select.

use crate::{
    backup::{
        options::{PointArguments, SourceArguments},
        time,
    },
    plugin::local::compiled_directory,
    shared::profile::ProfileArguments,
};
use clap::{ArgGroup, Args};
use quorate_backup::{
    BackupError,
    archive::Archive,
    plan::{History, HistoryId, Inventory, ResolveError, Scope, Selector, Target},
    replay::{ReplayOptions, Span},
};
use quorate_command::{failure::Failure, output::note};
use quorate_machine::CodeCacheConfig;
use quorate_proto::errors;
use quorate_types::GroupName;
use std::path::PathBuf;

const EXAMPLES: &str = "\
Examples:
  quorate replay backups acme/orders --key-file backup.key --from 120 --to 130
  quorate replay backups acme/orders --key-file backup.key --index 125 --query 'get price'
  quorate replay backups acme/orders --key-file backup.key --plugin next.wasm
  quorate replay backups acme/orders --key-file backup.key --from 120 --bisect 'get price'";

/// The arguments of `quorate replay`.
#[derive(Args, Debug)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("mode").args(["step", "query", "plugin", "bisect"]))]
pub(crate) struct ReplayArguments {
    #[command(flatten)]
    pub(super) source: SourceArguments,
    /// The group: tenant/name, tenant/name:ID for a range, or tenant/name~ID for an earlier group of that name.
    #[arg(value_name = "GROUP")]
    group: GroupName,
    /// The first entry to replay. With --bisect: an index at which the answer was still correct. [default: the start
    /// of the restorable range]
    #[arg(long, value_name = "INDEX", conflicts_with = "query")]
    from: Option<u64>,
    /// Start from the state at this time, in the format of --at.
    #[arg(long, value_name = "TIME", value_parser = time::parse, conflicts_with_all = ["from", "query"])]
    since: Option<u64>,
    /// The last entry to replay; equivalent to --index. [default: the end of the restorable range]
    #[arg(long, value_name = "INDEX", conflicts_with_all = ["at", "index"])]
    to: Option<u64>,
    #[command(flatten)]
    point: PointArguments,
    /// Pause after each command, and accept queries from standard input.
    #[arg(long)]
    pub(super) step: bool,
    /// Answer this query from the state at --index or --at.
    #[arg(long, value_name = "REQUEST")]
    pub(super) query: Option<String>,
    /// Run this component on the history, and print the results that differ. Exits with 1 if any do.
    #[arg(long, value_name = "FILE")]
    pub(super) plugin: Option<PathBuf>,
    /// Find the first command that changed the answer to this query.
    #[arg(long, value_name = "REQUEST")]
    pub(super) bisect: Option<String>,
    /// With --bisect: query after every entry and print all changes, including those that were later undone.
    #[arg(long, requires = "bisect", conflicts_with_all = ["step", "query", "plugin"])]
    pub(super) every: bool,
    #[command(flatten)]
    pub(super) profile: ProfileArguments,
    #[command(flatten)]
    pub(super) scratch: ScratchArguments,
}

/// The options of every command that replays.
#[derive(Args, Clone, Debug)]
pub(crate) struct ScratchArguments {
    /// Directory for a temporary, unencrypted copy of the state. [default: TMPDIR or /tmp if it is on disk, otherwise
    /// /var/tmp]
    #[arg(long, value_name = "DIRECTORY")]
    scratch: Option<PathBuf>,
}

impl ScratchArguments {
    /// Returns the replay options. Compiled code is cached in the same directory as for
    /// `quorate plugin check`.
    pub(crate) fn options(&self) -> ReplayOptions {
        ReplayOptions {
            scratch: self.scratch.clone(),
            code_cache: compiled_directory().map(CodeCacheConfig::shared),
            diagnostics: None,
            engine: None,
        }
    }
}

impl ReplayArguments {
    /// Finds the history and the entries to replay, which must lie in one restorable range.
    pub(super) async fn resolve(&self, archive: &Archive) -> Result<(History, Span), Failure> {
        let inventory = archive.inventory(&Scope::Group(self.group.base())).await?;
        let selector = |target| Selector { target, ..self.point.selector(self.group.clone()) };
        let end = self.to.map_or_else(|| self.point.target(), Target::Index);
        if end == Target::Latest && self.from.or(self.since).is_none() {
            // The log from before the group was sharded must not be mistaken for its latest state.
            let ranges = inventory
                .range_histories(archive.selected_cluster(), &selector(end))
                .map_err(BackupError::from)?;
            if !ranges.candidate_instants().is_empty() {
                return Err(BackupError::from(ResolveError::Sharded(self.group.clone())).into());
            }
        }
        let Some(start) = self.from.map(Target::Index).or(self.since.map(Target::Time)) else {
            let end = archive.resolve_in(&inventory, &selector(end)).await?;
            return Ok((end.history, Span { after: end.range.first, last: end.index }));
        };
        let start = archive.resolve_in(&inventory, &selector(start)).await?;
        if let Some(warning) = successor_warning(&inventory, &start.history) {
            note(&warning);
        }
        let mut last = start.range.last;
        if end != Target::Latest {
            let end = archive.resolve_in(&inventory, &selector(end)).await?;
            if end.index < start.index {
                let message =
                    format!("the start, index {}, is after the end, index {}", start.index, end.index);
                return Err(Failure::usage(message));
            }
            if end.history.id != start.history.id || end.index > last {
                let message = format!("the archived log that contains index {} ends at {last}", start.index);
                return Err(BackupError::new(errors::BACKUP_POINT_NOT_COVERED, message).into());
            }
            last = end.index;
        }
        // The first entry of a restorable range is part of the base, and cannot be replayed.
        let includes_start = self.from.is_some() && self.bisect.is_none() && start.index > start.range.first;
        Ok((start.history, Span { after: start.index - u64::from(includes_start), last }))
    }
}

/// An index or a time can select a history that the group has since left behind.
fn successor_warning(inventory: &Inventory, history: &History) -> Option<String> {
    let HistoryId { cluster, name, group, epoch, .. } = &history.id;
    let mut others = inventory.histories_in(&Scope::Group(name.base())).map(|other| &other.id);
    let successor = others
        .find(|id| (&id.cluster, &id.name) == (cluster, name) && (id.group, id.epoch) > (*group, *epoch))?;
    Some(if successor.group == *group {
        format!(
            "warning: these entries are from before a recovery of {name}, which may have discarded the last of them; \
             to restore one, add `--epoch {epoch}`"
        )
    } else {
        format!(
            "warning: these entries are from an earlier group named {name}, with the ID {}, which has been replaced",
            group.0
        )
    })
}
