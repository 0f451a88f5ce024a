//! [Validates](super::validate()) uploads and charges the CPU time to their tenant, so that a tenant that
//! uploads continuously is throttled like a tenant with busy groups.

use super::validate_and_log;
use crate::{
    Deadline, RequestError,
    blocking::run_blocking,
    clock,
    meters::Meters,
    thread_priority::{Priority, compiler_pool, lowest_priority_cores},
};
use bytes::Bytes;
use quorate_machine::{CheckedPlugin, Engine};
use quorate_types::ExecutionVersion;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

/// How long the tenant's meter is kept alive after an upload, so that the CPU time counts even if the tenant
/// has no local replica.
const METER_RETENTION: Duration = Duration::from_secs(2);

/// Checks, compiles and test-runs uploaded plugins.
pub(crate) struct UploadValidator {
    normal: Engine,
    /// The engine for throttled tenants, which compiles one upload at a time. It is separate so that other
    /// tenants never wait for a compiler that gets almost no CPU time.
    throttled: Arc<Mutex<Engine>>,
    meters: Arc<Meters>,
}

impl UploadValidator {
    pub(crate) fn new(engine: &Engine, meters: Arc<Meters>) -> Self {
        Self {
            normal: engine.clone(),
            throttled: Arc::new(Mutex::new(engine.with_own_compile_lock())),
            meters,
        }
    }

    /// Validates a plugin, and returns the result of its static checks.
    pub(super) async fn validate(
        &self,
        tenant: &str,
        bytes: Bytes,
        newest: ExecutionVersion,
        deadline: Deadline,
    ) -> Result<CheckedPlugin, RequestError> {
        let validation = self.run_on_dedicated_threads(tenant, move |engine| {
            validate_and_log(engine, &bytes, newest, &[], &mut |_| {})
        });
        let validated = timeout(deadline.remaining(), validation).await.map_err(|_| {
            let waiting_for = "the plugin to be checked".to_owned();
            RequestError::DeadlineExceeded { waiting_for, waited: deadline.elapsed() }
        })?;
        Ok(validated.map_err(|detail| RequestError::Internal { detail })??.checked)
    }

    /// Runs `work` on dedicated threads, which can have any priority and whose CPU clocks measure exactly the
    /// tenant's usage.
    async fn run_on_dedicated_threads<T: Send + 'static>(
        &self,
        tenant: &str,
        work: impl FnOnce(&Engine) -> T + Send + 'static,
    ) -> Result<T, String> {
        let (meter, normal) = (self.meters.for_tenant(tenant), self.normal.clone());
        let throttled =
            if meter.load().is_throttled() { Some(self.throttled.clone().lock_owned().await) } else { None };
        run_blocking(move || {
            let (engine, threads) = match throttled.as_deref() {
                Some(engine) => {
                    (engine, compiler_pool(Priority::Lowest).num_threads(lowest_priority_cores()))
                }
                None => (&normal, compiler_pool(Priority::Lower)),
            };
            let threads = threads
                .build()
                .map_err(|error| format!("failed to start a thread to compile the plugin: {error}"))?;
            let result = threads.install(|| work(engine));
            meter.load().record_work(threads.broadcast(|_| clock::thread_cpu_time()).into_iter().sum());
            tokio::spawn(async move {
                sleep(METER_RETENTION).await;
                drop(meter);
            });
            Ok::<_, String>(result)
        })
        .await
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use quorate_machine::EngineConfig;
    use quorate_node::quotas::{Load, update_throttling};
    use rustix::process::getpriority_process;

    #[tokio::test]
    async fn uploads_of_throttled_tenant_compile_at_lowest_priority() {
        let engine = Engine::new(&EngineConfig { instances_max: 16, ..EngineConfig::default() });
        let validator = UploadValidator::new(&engine.expect("the engine starts"), Arc::default());
        let (busy, quiet) = (validator.meters.for_tenant("busy"), Load::default());
        let niceness = || getpriority_process(None).expect("the priority is readable");
        let mut seen = Vec::new();
        for cpu_time in [0, 200, 0].map(Duration::from_millis) {
            let compile = move |_: &Engine| {
                rayon::broadcast(|_| {
                    while clock::thread_cpu_time() < cpu_time {}
                    niceness()
                })
            };
            seen.push(validator.run_on_dedicated_threads("busy", compile).await.expect("threads"));
            quiet.record_request();
            update_throttling(&[(busy.load(), 1), (&quiet, 1)], Duration::ZERO);
        }
        let lower = vec![(niceness() + 5).min(19); rayon::current_num_threads()];
        assert_eq!(seen, [lower.clone(), lower, vec![19; lowest_priority_cores()]]);
    }
}
