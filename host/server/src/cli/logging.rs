use super::{
    arguments::LogFormat,
    dev::CompactFormat,
    exit::Exit,
    failure::Failure,
    log_queue::{LogLine, LogQueue},
    masking::Masked,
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

/// What a node has to say; nothing of other commands.
static QUEUE: LogQueue = LogQueue::new();
/// How long the end of a node waits for whoever reads its log.
const READER_PATIENCE: Duration = Duration::from_secs(2);

/// Whose log it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogOf {
    /// A node, which goes on whatever becomes of its log.
    Node,
    /// The node of `quorate dev PLUGIN_DIR`, which uses a compact format.
    PluginDevelopment,
    /// A command, which is as fast as whoever reads it.
    Command,
}

/// Sends the log to standard error.
///
/// # Errors
/// If the filter cannot be read.
pub(crate) fn start(
    of: LogOf,
    filter: Option<&str>,
    default: &str,
    format: LogFormat,
) -> Result<(), Failure> {
    let text = filter.unwrap_or(default);
    let filter = EnvFilter::try_new(text).map_err(|error| {
        Failure::new(reason::INVALID_ARGUMENT, format!("invalid --log filter {text:?}: {error}"))
            .cure("specify a level, such as info, or levels per module, such as warn,quorate_server=debug")
            .exit(Exit::Usage)
    })?;
    let writer = match of {
        LogOf::Node | LogOf::PluginDevelopment => {
            write_queue().map_err(|error| {
                Failure::new(reason::INTERNAL, format!("failed to start a thread: {error}"))
            })?;
            panic::set_hook(Box::new(log_panic));
            BoxMakeWriter::new(|| Masked(LogLine(&QUEUE)))
        }
        LogOf::Command => BoxMakeWriter::new(|| Masked(io::stderr())),
    };
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer)
        // They would be told on standard error, by a macro that panics when that cannot be written.
        .log_internal_errors(false)
        .with_ansi(io::stderr().is_terminal());
    // A second start, which only a test can cause, changes nothing.
    let _ = match format {
        LogFormat::Human if of == LogOf::PluginDevelopment => builder.event_format(CompactFormat).try_init(),
        LogFormat::Human => builder.try_init(),
        LogFormat::Json => builder.json().try_init(),
    };
    Ok(())
}

/// Says the last words of a node, behind its log.
pub(crate) fn end(last_words: Option<&str>) {
    if let Some(text) = last_words {
        QUEUE.push(format!("{text}\n").as_bytes());
    }
    QUEUE.flush(READER_PATIENCE);
}

/// Starts the thread that writes what waits.
fn write_queue() -> io::Result<()> {
    // Of its own, since whoever holds the lock of the standard library's may wait for ever.
    let mut errors = File::from(io::stderr().as_fd().try_clone_to_owned()?);
    let tell = |lines| tracing::warn!(lines, "log lines dropped: the log reader is too slow");
    let write = move || {
        loop {
            QUEUE.write_next(&mut errors, tell);
        }
    };
    thread::Builder::new().name("log".to_owned()).spawn(write).map(drop)
}

/// Logs a panic like everything else. The hook of the standard library waits for whoever reads.
fn log_panic(panic: &PanicHookInfo<'_>) {
    let thread = thread::current();
    let backtrace = Backtrace::capture();
    let trace = match backtrace.status() {
        BacktraceStatus::Captured => format!("\n{backtrace}"),
        _ => String::new(),
    };
    tracing::error!(thread = thread.name().unwrap_or_default(), "{panic}{trace}");
}
