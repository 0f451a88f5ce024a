//! Runs a replay on its own thread, and gives that thread blocking access to the asynchronous archive.

use super::{ReplayOptions, plugins::Compiler};
use crate::{BackupError, Progress, archive::Archive, plan::History};
use quorate_machine::THREAD_STACK_BYTES;
use quorate_proto::errors;
use quorate_replica::ports::Plugin;
use quorate_types::CodeId;
use std::{
    convert::Infallible,
    sync::{Arc, Once, mpsc},
    thread,
    time::Duration,
};
use tokio::{runtime::Handle, sync::oneshot};
use tokio_util::sync::CancellationToken;

/// How long a canceled replay may take to finish its plugin call and remove its scratch directories.
const CANCEL_GRACE: Duration = Duration::from_secs(5);

/// Gives access to one archived history. All methods block.
pub struct ReplayContext {
    pub(super) archive: Archive,
    pub(super) history: History,
    pub(super) options: ReplayOptions,
    pub(super) progress: Progress,
    pub(super) compiler: Arc<Compiler>,
    runtime: Handle,
    cancel: CancellationToken,
    engine_warning: Once,
}

/// Runs `work` on a thread whose stack is large enough for plugins.
///
/// Dropping the future cancels the replay, and blocks for up to five seconds while it cleans up.
///
/// # Errors
/// Fails if the engine does not start, or if `work` fails.
pub async fn run<T, E>(
    archive: &Archive,
    history: &History,
    options: &ReplayOptions,
    progress: &Progress,
    work: impl FnOnce(&ReplayContext) -> Result<T, E> + Send + 'static,
) -> Result<T, E>
where
    T: Send + 'static,
    E: From<BackupError> + Send + 'static,
{
    let history = archive.expand(history).await?;
    let context = ReplayContext {
        archive: archive.clone(),
        history,
        options: options.clone(),
        progress: progress.clone(),
        compiler: Arc::new(Compiler::new(options)?),
        runtime: Handle::current(),
        cancel: CancellationToken::new(),
        engine_warning: Once::new(),
    };
    let (running, finished) = mpsc::channel();
    let _worker = ReplayThread { cancel: context.cancel.clone(), finished };
    let (sender, result) = oneshot::channel();
    let body = move || {
        let _runtime = context.runtime.enter();
        drop(sender.send(work(&context)));
        drop(running);
    };
    let spawned = thread::Builder::new().name("replay".to_owned()).stack_size(THREAD_STACK_BYTES).spawn(body);
    spawned.map_err(|error| {
        BackupError::new(errors::REPLAY_FAILED, format!("cannot start a thread: {error}"))
    })?;
    result.await.map_err(|_| BackupError::new(errors::INTERNAL, "the replay thread panicked"))?
}

/// A guard that stops the replay thread when dropped.
struct ReplayThread {
    cancel: CancellationToken,
    /// A channel that disconnects when the replay thread has finished its work.
    finished: mpsc::Receiver<Infallible>,
}

impl Drop for ReplayThread {
    fn drop(&mut self) {
        self.cancel.cancel();
        let _ = self.finished.recv_timeout(CANCEL_GRACE);
    }
}

impl ReplayContext {
    /// Whether the history belongs to a range of a sharded group.
    #[must_use]
    pub fn is_range(&self) -> bool {
        self.history.id.sharded.is_some()
    }

    /// Blocks until a future completes.
    ///
    /// # Errors
    /// Returns `INTERRUPTED` if the replay is canceled first.
    pub fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T, BackupError> {
        self.check_cancelled()?;
        self.runtime.block_on(self.cancel.run_until_cancelled(future)).ok_or_else(interrupted)
    }

    pub(super) fn check_cancelled(&self) -> Result<(), BackupError> {
        if self.cancel.is_cancelled() { Err(interrupted()) } else { Ok(()) }
    }

    /// Downloads and compiles an archived plugin, if necessary.
    pub(crate) fn plugin(&self, code: CodeId) -> Result<Arc<dyn Plugin>, BackupError> {
        let id = &self.history.id;
        self.compiler.get_or_compile(code, || {
            self.wait(self.archive.read_plugin(id.cluster, &id.tenant(), code.plugin))?
        })
    }

    /// Warns once if `code` may behave differently here than on the engine that `recorded` the history.
    pub(super) fn check_engine(&self, code: CodeId, recorded: &str) {
        let own = self.compiler.engine.fingerprint().as_str();
        if code.execution.depends_on_engine() && recorded != own {
            self.engine_warning.call_once(|| {
                self.progress.warn(format!(
                    "{} ran on engine {recorded:?} and is replayed on {own:?}; on execution version {}, outcomes \
                     after the last recorded digest may differ undetected",
                    self.history.id.name, code.execution
                ));
            });
        }
    }
}

fn interrupted() -> BackupError {
    BackupError::new(errors::INTERRUPTED, "the replay was interrupted")
}
