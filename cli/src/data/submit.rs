//! Implements `quorate submit`, which sends commands to a group.

use super::submit_lines;
use crate::{
    arguments::ServerArguments,
    report::Answer,
    shared::{
        connection,
        routing_key::{KeyArguments, LineKeys},
    },
};
use bytes::Bytes;
use clap::Args;
use quorate_client::{Client, ClientConfig, ClientError, Submitted};
use quorate_command::{
    exit::Exit,
    failure::Failure,
    lines::{self, LINE_BYTES_MAX},
    output::Output,
};
use quorate_types::{GroupName, IdempotencyKey};
use std::{num::NonZeroUsize, path::PathBuf, time::Duration};

/// `quorate submit`
#[derive(Args, Debug)]
pub(crate) struct SubmitArguments {
    /// The group: tenant/name.
    #[arg(value_name = "GROUP")]
    pub(crate) group: GroupName,
    #[command(flatten)]
    pub(crate) input: SubmitInput,
    #[command(flatten)]
    pub(crate) key: KeyArguments,
    /// With --lines: use this word of each line as its routing key, counting from 1. Words are separated by white space,
    /// regardless of quotes. Only lines with the same key are applied in order.
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["command", "file", "routing_key"])]
    pub(crate) key_word: Option<NonZeroUsize>,
    /// With --lines: the maximum number of commands in flight.
    #[arg(long, value_name = "COUNT", default_value_t = 256, conflicts_with_all = ["command", "file"],
          value_parser = clap::value_parser!(u32).range(1..=65_536))]
    pub(crate) in_flight: u32,
    /// With --lines: print each command's outcome, in order, as well as the summary.
    #[arg(long, conflicts_with_all = ["command", "file"])]
    pub(crate) replies: bool,
    /// Write only the raw reply bytes to standard output. A rejection or trap goes to standard error.
    #[arg(long, conflicts_with = "lines")]
    pub(crate) raw: bool,
    /// Apply the command exactly once: open a session, and retry until the outcome is known, even across a
    /// leader failure.
    #[arg(long, conflicts_with = "lines")]
    pub(crate) once: bool,
    /// Apply the command once for this key, such as order-17: a repeat prints the first outcome. The key has up to 255
    /// printable ASCII characters. A group remembers it for 24 hours by default.
    #[arg(long, value_name = "KEY", conflicts_with_all = ["lines", "once"])]
    pub(crate) idempotency_key: Option<IdempotencyKey>,
    #[command(flatten)]
    pub(crate) server: ServerArguments,
}

/// The source of the commands.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub(crate) struct SubmitInput {
    /// The command, as text.
    #[arg(value_name = "COMMAND")]
    pub(crate) command: Option<String>,
    /// Read a single command from a file; - for standard input.
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Read commands from a file, one per line; - for standard input. Empty lines are skipped. The commands
    /// are pipelined, and applied in order. In a sharded group, a typed call has its own routing key, and only the
    /// calls with the same key are applied in order.
    #[arg(long, value_name = "FILE")]
    pub(crate) lines: Option<PathBuf>,
}

/// The minimum and maximum timeout of a single-command session. Within these bounds, the timeout is twice the
/// command's deadline.
const SESSION_TIMEOUT_BOUNDS: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(3_600)];

pub(crate) async fn run(arguments: SubmitArguments, output: Output) -> Result<Exit, Failure> {
    let in_flight = usize::try_from(arguments.in_flight).unwrap_or(usize::MAX);
    let config = ClientConfig { pipeline_commands_max: in_flight, ..ClientConfig::default() };
    let client = connection::client(&arguments.server, config)?;
    let group = arguments.group.to_string();
    if let Some(path) = &arguments.input.lines {
        let keys = arguments.key_word.map_or(LineKeys::Same(arguments.key.key()), LineKeys::Word);
        return submit_lines::run(&client, &group, keys, lines::open(path)?, arguments.replies, output).await;
    }
    let command = match (arguments.input.command, arguments.input.file) {
        (Some(command), _) => Bytes::from(command),
        (None, Some(file)) => lines::read_whole(&file, LINE_BYTES_MAX)?,
        (None, None) => Bytes::new(),
    };
    let submitted = if let Some(key) = arguments.key.key() {
        let routed = client.group(&group).for_key(key);
        let submitted = match &arguments.idempotency_key {
            Some(key) => routed.submit_with_key(key.as_str(), command).await?,
            None if arguments.once => routed.submit(command).await?,
            None => routed.submit_at_most_once(command).await?,
        };
        client.close().await;
        submitted
    } else if let Some(key) = &arguments.idempotency_key {
        client.group(&group).submit_with_key(key.as_str(), command).await?
    } else if arguments.once {
        submit_once(&client, &group, command).await?
    } else {
        client.submit(&group, command).await?
    };
    let answer = Answer::from_command(submitted);
    answer.print(output, arguments.raw).map_err(|failure| answer.unprinted(failure))?;
    Ok(answer.exit())
}

/// Submits a command exactly once, in a session that is opened only for that command.
pub(crate) async fn submit_once(
    client: &Client,
    group: &str,
    command: Bytes,
) -> Result<Submitted, ClientError> {
    let [shortest, longest] = SESSION_TIMEOUT_BOUNDS;
    let timeout = client.config().deadline.saturating_mul(2).clamp(shortest, longest);
    let session = match client.open_session(group, timeout).await {
        // The handle deduplicates an end user's command without a session.
        Err(error) if error.is_denied_to_users() => return client.group(group).submit(command).await,
        opened => opened?,
    };
    let submitted = session.submit(command).await;
    // An unclosed session expires by itself. After an error, closing is skipped because the group is probably
    // unreachable.
    if submitted.as_ref().is_ok()
        && let Err(error) = session.close().await
    {
        tracing::debug!(%error, "failed to close the session; it will expire");
    }
    submitted
}
