//! Implements `quorate table import`. The crate `quorate-import` reads the rows and sizes the commands.

use super::{TableArguments, connect};
use clap::{
    Args,
    builder::{PossibleValuesParser, TypedValueParser},
};
use futures::future::join_all;
use quorate_client::{Client, Consistency, GroupHandle, Outcome};
use quorate_command::{
    exit::Exit,
    failure::Failure,
    lines::{self, Input},
    output::{Output, Report, count, note},
};
use quorate_deploy::describe;
use quorate_import::{Answer, BadRow, Batches, InputError, Limits, Options, Row, Stop, Tally, Target};
use quorate_proto::{errors, reason, v1::DescribeGroupResponse};
use quorate_schema::naming::printable;
use serde::Serialize;
use std::{
    collections::BTreeSet,
    io::Read,
    mem,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::sync::mpsc;

/// The reader hands over rows in chunks of at most this size, which bounds the memory.
const CHUNK_BYTES: u64 = 8 << 20;
const CHUNK_ROWS: usize = 65_536;
/// The number of ranges that have a command in flight.
const CONCURRENT_RANGES: usize = 4;
const REPEAT: &str = "run the same command again, which skips the rows that the table already has";

const HELP: &str = "\
The file is JSON Lines, such as `quorate table export` writes, or CSV with a header. Rows go through the plugin, which \
validates and indexes them. A bad row is reported, and does not stop the import. After an interruption, run the same \
command again: it skips the rows that the table already has.

Examples:
  quorate table import acme/shop orders orders.jsonl
  quorate table import acme/shop orders orders.csv --key-column id --routing-column city --dry-run";

#[derive(Args, Debug)]
#[command(after_help = HELP)]
pub(crate) struct ImportArguments {
    #[command(flatten)]
    destination: TableArguments,
    /// The file to read; - for standard input.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Check every row, also against the stored rows and the unique indexes, but change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Overwrite a stored row that has the same key and another value, instead of reporting it.
    #[arg(long)]
    replace: bool,
    /// The column that has the row's key. For a tuple, list one for each part. [default: key]
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    key_column: Vec<String>,
    /// The column that has the routing key. [default: routing_key]
    #[arg(long, value_name = "NAME", conflicts_with = "routing_key")]
    routing_column: Option<String>,
    /// Leave out these columns or fields.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    skip: Vec<String>,
    /// The file's encoding, such as windows-1252, unless it has a byte order mark. [default: UTF-8]
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// For CSV: the decimal mark, which a number such as 1,234 does not reveal.
    #[arg(long, value_name = "MARK")]
    #[arg(value_parser = PossibleValuesParser::new([".", ","]).map(|mark| if mark == "," { ',' } else { '.' }))]
    decimal_mark: Option<char>,
    /// For CSV: the time zone of times without an offset, such as UTC or Europe/Berlin.
    #[arg(long, value_name = "NAME")]
    time_zone: Option<String>,
    /// For CSV: the strftime format of times that are not in ISO 8601, such as '%d.%m.%Y %H:%M'.
    #[arg(long, value_name = "FORMAT")]
    time_format: Option<String>,
}

#[derive(Debug, Serialize)]
struct Imported {
    group: String,
    table: String,
    dry_run: bool,
    #[serde(flatten)]
    tally: Tally,
}

impl Report for Imported {
    fn human(&self) -> String {
        let Tally { added, replaced, unchanged, bad, bad_rows } = &self.tally;
        let mut lines: Vec<_> = bad_rows.iter().map(BadRow::to_string).collect();
        if let unlisted @ 1.. = bad - bad_rows.len() as u64 {
            lines.push(format!("and {}", count(unlisted, "more bad row", "more bad rows")));
        }
        let mut summary = format!(
            "{} {} to {} in {}",
            if self.dry_run { "would add" } else { "added" },
            count(*added, "row", "rows"),
            self.table,
            self.group
        );
        for (number, what) in [(replaced, "replaced"), (unchanged, "already there"), (bad, "bad")] {
            if *number > 0 {
                summary += &format!("; {number} {what}");
            }
        }
        lines.push(summary);
        lines.join("\n")
    }
}

type Chunk = Result<Vec<Result<Row, BadRow>>, InputError>;

pub(super) async fn run(arguments: ImportArguments, output: Output) -> Result<(), Failure> {
    let ImportArguments { destination, file, dry_run, .. } = &arguments;
    let options = Arc::new(arguments.options());
    let input = Input::open(file)?;
    let bar = input.progress.bar();
    let client = connect(&destination.server)?;
    let (group, table) = (destination.group.to_string(), destination.table.clone());
    let (version, target, limits) = find_target(&client, &group, &table).await.map_err(with_role)?;

    let mut chunks = spawn_reader(input.reader, target.clone(), options.clone());
    let (handle, mut batches) = (client.group(&group), Batches::new(&target, &options, limits));
    let loading = async {
        while let Some(chunk) = chunks.recv().await {
            let ranges = handle.range_map().await?;
            for row in chunk.map_err(|error| input_failure(file, error))? {
                match row {
                    Ok(row) => batches.push(ranges.range_of(&row.routing_key), row),
                    Err(bad) => batches.tally.refuse(bad),
                }
            }
            while send(&handle, &mut batches).await? {
                bar.set_position(input.progress.bytes_read());
                bar.set_message(format!(
                    "{}, {} bad",
                    count(batches.tally.good(), "row", "rows"),
                    batches.tally.bad
                ));
            }
            check_unchanged(&client, &group, &version).await?;
        }
        Ok(())
    };
    let interrupted = Failure::new(reason::INTERRUPTED, "the import was interrupted").remedy(REPEAT);
    let result = tokio::select! {
        result = loading => result,
        _ = tokio::signal::ctrl_c() => Err(interrupted),
    };
    bar.finish_and_clear();
    let (bad, has_rows) = (batches.tally.bad, batches.tally != Tally::default());
    let report = Imported { group, table, dry_run: *dry_run, tally: batches.tally };
    let printed = if result.is_ok() || has_rows { output.print(&report) } else { Ok(()) };
    result.and(printed)?;
    if !has_rows {
        note(&format!("warning: {} has no rows", lines::input_name(file)));
    }
    client.close().await;
    if bad > 0 {
        let message = format!("{} cannot be imported", count(bad, "row", "rows"));
        return Err(Failure::new(reason::ROWS_REFUSED, message).remedy(errors::ROWS_REFUSED.remedy));
    }
    Ok(())
}

impl ImportArguments {
    fn options(&self) -> Options {
        Options {
            key_columns: self.key_column.clone(),
            routing_column: self.routing_column.clone(),
            routing_key: self.destination.routing_key.key().map(Into::into),
            skipped: self.skip.clone(),
            encoding: self.encoding.clone(),
            decimal_mark: self.decimal_mark,
            time_zone: self.time_zone.clone(),
            time_format: self.time_format.clone(),
            replace: self.replace,
            dry_run: self.dry_run,
        }
    }
}

/// Returns the group's version, the table, and the group's limits.
async fn find_target(
    client: &Client,
    group: &str,
    table: &str,
) -> Result<(GroupVersion, Arc<Target>, Limits), Failure> {
    let described = client.describe_group(group).await?;
    let version = GroupVersion::read(client, group, &described).await?;
    let record = described.group.unwrap_or_default();
    // Rows are checked against one description, and another version would ignore the fields that it lacks.
    let is_upgrading =
        described.upgrades.iter().any(|next| next.settings.is_none() && next.outcome.is_none());
    if is_upgrading || version.range_plugins.len() > 1 {
        let message = if is_upgrading {
            format!("{group} is being upgraded")
        } else {
            format!("the ranges of {group} run different versions")
        };
        return Err(Failure::new(reason::IMPORT_REFUSED, message)
            .cause("an import checks its rows against one version")
            .remedy("wait for the upgrade to end, or upgrade the whole group to one version"));
    }
    // This checks the role, and fails unless the plugin is typed or is `kv`.
    client.list_tables(group).await?;
    let target = match describe::outcome(client, group, Consistency::Linearizable).await? {
        Outcome::Reply(json) => {
            Target::typed(describe::parse(group, &json)?, table, record.sharding.is_some())
        }
        _ => Target::kv(table),
    };
    let target = target.ok_or_else(|| {
        let message = format!("{group} has no table {} that takes rows", printable(table));
        Failure::new(reason::TABLE_NOT_FOUND, message)
            .remedy(errors::TABLE_NOT_FOUND.remedy.replace("GROUP", group))
    })?;
    let limits = record.limits.unwrap_or_default();
    let limits = Limits {
        fuel_per_command: limits.fuel_per_command(),
        command_bytes_max: limits.command_bytes_max(),
        events_per_command_max: limits.events_per_command_max(),
    };
    Ok((version, target.into(), limits))
}

/// Each request of [`find_target`] would name another role, and none the one that allows them all.
fn with_role(failure: Failure) -> Failure {
    if failure.reason != reason::PERMISSION_DENIED {
        return failure;
    }
    Failure { message: "an import requires the publish role in the group's tenant".to_owned(), ..failure }
}

/// What must stay the same during an import, whose commands follow the group's name.
struct GroupVersion {
    id: u64,
    /// The number of the latest upgrade that is running or has succeeded.
    upgrade: Option<u64>,
    /// The versions that the ranges of a sharded group run. A single range can be upgraded too.
    range_plugins: BTreeSet<String>,
}

impl GroupVersion {
    async fn read(client: &Client, group: &str, described: &DescribeGroupResponse) -> Result<Self, Failure> {
        let is_sharded = described.group.as_ref().is_some_and(|group| group.sharding.is_some());
        let ranges = if is_sharded { client.list_ranges(group, false).await?.ranges } else { Vec::new() };
        let upgrades = described.upgrades.iter().filter(|upgrade| {
            upgrade.settings.is_none()
                && upgrade.outcome.as_ref().is_none_or(|outcome| outcome.failure.is_empty())
        });
        Ok(Self {
            id: described.group.as_ref().map_or(0, |group| group.id),
            upgrade: upgrades.map(|upgrade| upgrade.number).max(),
            range_plugins: ranges.into_iter().map(|range| range.plugin).collect(),
        })
    }

    /// A group that is sharded during the import keeps its version.
    fn has_other_plugin_than(&self, before: &Self) -> bool {
        let was_sharded = !before.range_plugins.is_empty();
        self.upgrade != before.upgrade
            || self.range_plugins.len() > 1
            || (was_sharded && self.range_plugins != before.range_plugins)
    }
}

/// Fails if the rows that were sent may be gone, or may have reached a version with other fields.
async fn check_unchanged(client: &Client, group: &str, before: &GroupVersion) -> Result<(), Failure> {
    let described = client.describe_group(group).await.map_err(Failure::from).map_err(with_repeat)?;
    let now = GroupVersion::read(client, group, &described).await.map_err(with_repeat)?;
    if now.id != before.id {
        return Err(Failure::new(reason::GROUP_NOT_FOUND, format!("{group} was replaced during the import"))
            .cause("the group was restored or created again, so it has only some of the rows that are counted above")
            .remedy(REPEAT));
    }
    if now.has_other_plugin_than(before) {
        return Err(Failure::new(reason::IMPORT_REFUSED, format!("{group} was upgraded during the import"))
            .cause("the rows were checked against the earlier version, and the new one ignores the fields that it lacks")
            .remedy("once all ranges run one version, run the import again; --replace repairs the rows that it then reports"));
    }
    Ok(())
}

/// Reads on a thread of its own, so that the next chunk is ready when the last one is stored.
fn spawn_reader(
    input: impl Read + Send + 'static,
    target: Arc<Target>,
    options: Arc<Options>,
) -> mpsc::Receiver<Chunk> {
    let (sender, chunks) = mpsc::channel(1);
    std::thread::spawn(move || {
        let (mut chunk, mut bytes) = (Vec::new(), 0);
        let result = quorate_import::read(input, &target, &options, |row| {
            bytes += row.as_ref().map_or(0, Row::bytes);
            chunk.push(row);
            if bytes < CHUNK_BYTES && chunk.len() < CHUNK_ROWS {
                return ControlFlow::Continue(());
            }
            bytes = 0;
            sender
                .blocking_send(Ok(mem::take(&mut chunk)))
                .map_or(ControlFlow::Break(()), ControlFlow::Continue)
        });
        for last in [Ok(chunk)].into_iter().chain(result.err().map(Err)) {
            // The import may have failed already.
            sender.blocking_send(last).ok();
        }
    });
    chunks
}

/// Sends one round of commands. Returns `false` if no rows were queued.
async fn send(group: &GroupHandle, batches: &mut Batches<'_>) -> Result<bool, Failure> {
    let mut round = batches.take(CONCURRENT_RANGES);
    let results = join_all(round.iter_mut().map(async |batch| {
        group.for_key(mem::take(&mut batch.routing_key)).submit(mem::take(&mut batch.command)).await
    }))
    .await;
    let mut outcome = Ok(!round.is_empty());
    for (batch, result) in round.into_iter().zip(results) {
        let settled = result.map_err(Failure::from).map_err(with_repeat).and_then(|submitted| {
            let answer = match &submitted.outcome {
                Outcome::Reply(reply) => Answer::Reply(reply),
                Outcome::Rejection(rejection) => Answer::Rejection(rejection),
                Outcome::Trapped { message, .. } => Answer::Trapped(message),
            };
            batches.settle(batch, answer, submitted.fuel).map_err(|stop| stop_failure(group.name(), stop))
        });
        outcome = outcome.and_then(|has_sent| settled.map(|()| has_sent));
    }
    outcome
}

fn with_repeat(failure: Failure) -> Failure {
    let remedy = match &failure.cure {
        Some(first) if failure.exit != Exit::Unknown => format!("{first}; then {REPEAT}"),
        _ => REPEAT.to_owned(),
    };
    failure.remedy(remedy)
}

fn stop_failure(group: &str, stop: Stop) -> Failure {
    match stop {
        Stop::Rejected { cause } => {
            Failure::new(reason::IMPORT_REFUSED, format!("the plugin of {group} refused the import"))
                .cause(cause)
                .remedy(errors::IMPORT_REFUSED.remedy)
                .exit(Exit::Rejected)
        }
        Stop::Trapped { line, message } => Failure::new(
            reason::IMPORT_REFUSED,
            format!("the plugin of {group} trapped on the row in line {line}"),
        )
        .cause(printable(&message))
        .remedy(format!("correct the row or raise the limit, and {REPEAT}"))
        .exit(Exit::Trapped),
    }
}

fn input_failure(path: &Path, error: InputError) -> Failure {
    match error {
        InputError::Io(error) => lines::read_failure(path, &error),
        InputError::Invalid { cause, remedy } => {
            let message = format!("cannot import {}", lines::input_name(path));
            Failure::new(reason::INVALID_ARGUMENT, message).cause(cause).remedy(remedy)
        }
    }
}
