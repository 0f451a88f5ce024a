//! Uploads are [examined](examine) as work of their tenant: a tenant that uploads one plugin after the other gives way
//! as one does that keeps its groups busy.

use super::examine;
use crate::{
    Deadline, RequestError, clock,
    quotas::Meters,
    thread_priority::{Priority, compilers},
};
use bytes::Bytes;
use quorate_machine::{CheckedPlugin, Engine};
use quorate_node::quotas::Load;
use std::{sync::Arc, time::Duration};
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};

/// What an upload has used counts for so long, also where its tenant has no replica.
const REMEMBERED_FOR: Duration = Duration::from_secs(2);

/// Checks, compiles and tries what is uploaded.
#[derive(Clone)]
pub(crate) struct Examiner {
    usual: Engine,
    /// For tenants that give way: nobody else is to wait for a compiler that gets next to nothing of a core.
    giving_way: Engine,
    meters: Arc<Meters>,
}

impl Examiner {
    pub(crate) fn new(engine: &Engine, meters: Arc<Meters>) -> Self {
        Self { usual: engine.clone(), giving_way: engine.compiling_apart(), meters }
    }

    /// What the bytes say of a plugin that may be published.
    pub(super) async fn examine(
        &self,
        tenant: &str,
        bytes: Bytes,
        deadline: Deadline,
    ) -> Result<CheckedPlugin, RequestError> {
        let (examiner, meter) = (self.clone(), self.meters.of(tenant));
        let examining = spawn_blocking(move || {
            let examined = examiner.on_own_threads(meter.load(), |engine| examine(engine, &bytes, &[]));
            tokio::spawn(async move {
                sleep(REMEMBERED_FOR).await;
                drop(meter);
            });
            Ok(examined??.checked)
        });
        match timeout(deadline.remaining(), examining).await {
            Ok(Ok(checked)) => checked,
            Ok(Err(error)) => Err(RequestError::Internal { why: format!("the compiler broke: {error}") }),
            Err(_) => {
                let what = "the plugin to be checked".to_owned();
                Err(RequestError::DeadlineExceeded { what, waited: deadline.waited() })
            }
        }
    }

    /// Threads that do nothing else can have any priority, and their clocks say what the tenant has used.
    fn on_own_threads<T: Send>(
        &self,
        load: &Load,
        work: impl FnOnce(&Engine) -> T + Send,
    ) -> Result<T, RequestError> {
        let (engine, priority) = if load.gives_way() {
            (&self.giving_way, Priority::Lowest)
        } else {
            (&self.usual, Priority::Lower)
        };
        let threads = compilers(priority).build().map_err(|error| RequestError::Internal {
            why: format!("there is no thread to compile the plugin: {error}"),
        })?;
        let done = threads.install(|| work(engine));
        load.note_work(threads.broadcast(|_| clock::of_thread()).into_iter().sum());
        Ok(done)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use quorate_machine::EngineConfig;
    use quorate_node::quotas::decide_who_gives_way;
    use rustix::process::getpriority_process;

    #[test]
    fn a_tenant_whose_uploads_keep_the_compiler_busy_has_the_next_ones_compiled_at_the_lowest_priority() {
        let engine = Engine::new(&EngineConfig { instances_max: 16, ..EngineConfig::default() });
        let examiner = Examiner::new(&engine.expect("the engine starts"), Arc::default());
        let (busy, modest) = (Load::default(), Load::default());
        let niceness = || getpriority_process(None).expect("it is known");
        let upload = |computes: Duration| {
            let compile = |_: &Engine| {
                rayon::broadcast(|_| {
                    while clock::of_thread() < computes {}
                    niceness()
                })
            };
            let seen = examiner.on_own_threads(&busy, compile).expect("threads");
            modest.note_request();
            decide_who_gives_way(&[(&busy, 1), (&modest, 1)], Duration::ZERO);
            seen.into_iter().min()
        };
        let lower = Some((niceness() + 5).min(19));
        assert_eq!([0, 100, 0].map(Duration::from_millis).map(upload), [lower, lower, Some(19)]);
    }
}
