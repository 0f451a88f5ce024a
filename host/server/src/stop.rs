//! Triggers a node's shutdown on a signal, or when its standard input is closed.

use super::{error::ProcessError, logging};
use std::{
    future,
    io::{self, Read},
    thread,
    time::{Duration, Instant},
};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The debounce time of services that finish their work when they stop. `timeout` signals both its child and the
/// process group, and the duplicate must not abort that work.
pub const SIGNAL_DEBOUNCE: Duration = Duration::from_secs(1);

/// Like [`stop_on_signals`], and optionally also stops when standard input is closed.
pub fn stop_token(stop_on_stdin_eof: bool) -> Result<CancellationToken, ProcessError> {
    let stop = stop_on_signals()?;
    if stop_on_stdin_eof {
        stop_on_eof(io::stdin(), stop.clone())?;
    }
    Ok(stop)
}

/// Returns a token that the first SIGTERM, SIGINT or SIGHUP cancels. A second signal exits the process
/// immediately.
pub fn stop_on_signals() -> Result<CancellationToken, ProcessError> {
    stop_on_signals_debounced(Duration::ZERO)
}

/// Like [`stop_on_signals`], but ignores the signals that follow the first within `debounce`.
pub fn stop_on_signals_debounced(debounce: Duration) -> Result<CancellationToken, ProcessError> {
    let listen = |kind| signal(kind).map_err(ProcessError::Signals);
    let mut terminate = listen(SignalKind::terminate())?;
    let mut interrupt = listen(SignalKind::interrupt())?;
    // Under `nohup`, SIGHUP must stay ignored, so that the node outlives the terminal session.
    let handles_hangup = !quorate_os::is_signal_ignored(SignalKind::hangup().as_raw_value());
    let mut hangup = handles_hangup.then(|| listen(SignalKind::hangup())).transpose()?;
    let stop = CancellationToken::new();
    let cancelled = stop.clone();
    tokio::spawn(async move {
        let mut first: Option<Instant> = None;
        loop {
            let name = tokio::select! {
                _ = terminate.recv() => "SIGTERM",
                _ = interrupt.recv() => "SIGINT",
                () = recv_optional(hangup.as_mut()) => "SIGHUP",
            };
            if first.is_some_and(|first| first.elapsed() < debounce) {
                continue;
            }
            // Only a second signal forces an exit. A first signal does not, even if the node is already
            // shutting down, because a parent process that closes the standard input may also send a signal.
            if first.replace(Instant::now()).is_some() {
                tracing::warn!("stopped immediately by a second {name}");
                logging::finish(None);
                std::process::exit(libc::EXIT_FAILURE);
            }
            tracing::info!("received {name}, stopping; send it again to stop immediately");
            cancelled.cancel();
        }
    });
    Ok(stop)
}

async fn recv_optional(signal: Option<&mut Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => future::pending().await,
    }
}

/// Cancels `stop` when `input` reaches end of file. The input itself is discarded.
fn stop_on_eof(mut input: impl Read + Send + 'static, stop: CancellationToken) -> Result<(), ProcessError> {
    let read = move || {
        // Treat a read error as end of file.
        let _ = io::copy(&mut input, &mut io::sink());
        tracing::info!("standard input closed, stopping");
        stop.cancel();
    };
    // Use a dedicated thread: the runtime joins its own threads at shutdown, and this read may block forever.
    let started = thread::Builder::new().name("input".to_owned()).spawn(read);
    started.map(drop).map_err(ProcessError::Thread)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[tokio::test]
    async fn stop_is_requested_only_at_end_of_input() {
        let (input, mut writer) = io::pipe().expect("a pipe");
        let stop = CancellationToken::new();
        stop_on_eof(input, stop.clone()).expect("a thread");
        writer.write_all(b"no end yet").expect("written");
        assert!(!stop.is_cancelled());
        drop(writer);
        stop.cancelled().await;
    }
}
