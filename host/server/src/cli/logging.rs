//! Sets up logging to standard error, for nodes and for other commands.

use super::{
    arguments::LogFormat,
    dev::CompactFormat,
    exit::Exit,
    failure::Failure,
    log_queue::{LogQueue, QueueWriter},
    masking::MaskingWriter,
};
use quorate_proto::reason;
use std::{
    backtrace::{Backtrace, BacktraceStatus},
    fs::File,
    io::{self, IsTerminal},
    os::fd::AsFd,
    panic::{self, PanicHookInfo},
    thread,
    time::Duration,
};
use tracing_subscriber::{EnvFilter, fmt::writer::BoxMakeWriter};

/// The queue of a node's log lines. Other commands write directly to standard error.
static QUEUE: LogQueue = LogQueue::new();
/// How long a node that exits waits for its log to be read.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// The kind of process that logs, which determines buffering and format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogMode {
    /// A node, which keeps running even if its log cannot be written.
    Node,
    /// The node of `quorate dev PLUGIN_DIR`, which uses a compact format.
    PluginDevelopment,
    /// Any other command, which blocks if its log is read slowly.
    Command,
}

/// Starts logging to standard error.
///
/// # Errors
/// Fails if the filter is invalid.
pub(crate) fn start(
    mode: LogMode,
    filter: Option<&str>,
    default: &str,
    format: LogFormat,
) -> Result<(), Failure> {
    let text = filter.unwrap_or(default);
    let filter = EnvFilter::try_new(text).map_err(|error| {
        Failure::new(reason::INVALID_ARGUMENT, format!("invalid --log filter {text:?}: {error}"))
            .remedy("specify a level, such as info, or levels per module, such as warn,quorate_server=debug")
            .exit(Exit::Usage)
    })?;
    let writer = match mode {
        LogMode::Node | LogMode::PluginDevelopment => {
            spawn_writer().map_err(|error| {
                Failure::new(reason::INTERNAL, format!("failed to start a thread: {error}"))
            })?;
            panic::set_hook(Box::new(log_panic));
            BoxMakeWriter::new(|| MaskingWriter(QueueWriter(&QUEUE)))
        }
        LogMode::Command => BoxMakeWriter::new(|| MaskingWriter(io::stderr())),
    };
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer)
        // The subscriber would print internal errors with `eprintln!`, which panics if standard error cannot
        // be written.
        .log_internal_errors(false)
        .with_ansi(io::stderr().is_terminal());
    // A second initialization, which only a test can cause, has no effect.
    let _ = match format {
        LogFormat::Human if mode == LogMode::PluginDevelopment => {
            builder.event_format(CompactFormat).try_init()
        }
        LogFormat::Human => builder.try_init(),
        LogFormat::Json => builder.json().try_init(),
    };
    Ok(())
}

/// Appends a final message, if any, to a node's log, and flushes the log.
pub(crate) fn finish(final_message: Option<&str>) {
    if let Some(text) = final_message {
        QUEUE.push(format!("{text}\n").as_bytes());
    }
    QUEUE.flush(FLUSH_TIMEOUT);
}

/// Starts the thread that writes the queued lines.
fn spawn_writer() -> io::Result<()> {
    // Use a duplicate descriptor, because a thread that holds the standard library's lock on standard error
    // may block forever.
    let mut stderr = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    let report_dropped = |lines| tracing::warn!(lines, "log lines dropped: the log reader is too slow");
    let write = move || {
        loop {
            QUEUE.write_next(&mut stderr, report_dropped);
        }
    };
    thread::Builder::new().name("log".to_owned()).spawn(write).map(drop)
}

/// Logs a panic through the queue. The default hook would block on a slow reader.
fn log_panic(panic: &PanicHookInfo<'_>) {
    let thread = thread::current();
    let backtrace = Backtrace::capture();
    let trace = match backtrace.status() {
        BacktraceStatus::Captured => format!("\n{backtrace}"),
        _ => String::new(),
    };
    tracing::error!(thread = thread.name().unwrap_or_default(), "{panic}{trace}");
}
