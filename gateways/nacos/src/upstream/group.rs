//! Monitors one group's availability, and chooses between current data, stale data and a refusal.

use super::{Identity, into_reply, is_outage, parse_reply, probe_query};
use crate::guarded::Guarded;
use crate::refusal::{Refusal, RefusalKind};
use bytes::Bytes;
use nacos_rules::changes::Changes;
use quorate_client::Consistency;
use quorate_nacos_decisions::availability::{Phase, Silence, TICK};
use quorate_nacos_decisions::last_known::Origin;
use serde::{Serialize, de::IgnoredAny};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, watch};
use tokio::time::sleep;
use tonic::Code;

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(3);
const STALE_READ_TIMEOUT: Duration = Duration::from_secs(2);
const OPTIONAL_READ_TIMEOUT: Duration = Duration::from_millis(400);
/// After a stale read has failed, optional reads are skipped for this long.
const OPTIONAL_READ_PAUSE: Duration = Duration::from_secs(5);
/// Further concurrent optional reads are skipped. All waiting requests fall back at the same moment, and
/// would flood a group that is silent because it is overloaded.
const OPTIONAL_READS_MAX: usize = 128;

/// The consistency of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Read {
    /// Linearizable, which needs a quorum.
    Current,
    /// From any replica. An optional read gives up early, because the caller can do without it.
    Stale { is_optional: bool },
}

/// The gateway's link to one `naming` or `config` group. It counts as available unless `monitor` runs.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) name: String,
    silence: watch::Sender<Silence>,
    has_had_outage: AtomicBool,
    /// A replica that has applied this log index has every change that the probes have seen.
    changed_index: AtomicU64,
    /// The limit that causes the current silence, with its remedy.
    exceeded_limit: Guarded<Option<String>>,
    stale_read_failed: Guarded<Option<Instant>>,
    optional_reads: Semaphore,
}

impl Group {
    pub(crate) fn new(name: String) -> Self {
        Self {
            name,
            silence: watch::Sender::default(),
            has_had_outage: AtomicBool::new(false),
            changed_index: AtomicU64::new(0),
            exceeded_limit: Guarded::default(),
            stale_read_failed: Guarded::default(),
            optional_reads: Semaphore::new(OPTIONAL_READS_MAX),
        }
    }

    pub(crate) fn phase(&self) -> Phase {
        self.silence.borrow().phase()
    }

    pub(crate) fn has_had_outage(&self) -> bool {
        self.has_had_outage.load(Ordering::Relaxed)
    }

    pub(crate) fn exceeded_limit(&self) -> Option<String> {
        self.exceeded_limit.lock().clone().filter(|_| self.phase() != Phase::Available)
    }

    pub(crate) fn changed_index(&self) -> u64 {
        self.changed_index.load(Ordering::Relaxed)
    }

    pub(crate) fn set_changed_index(&self, index: u64) {
        self.changed_index.store(index, Ordering::Relaxed);
    }

    /// Returns whether a reply may lack known changes, so that it cannot prove anything absent.
    pub(crate) fn is_behind(&self, origin: Origin) -> bool {
        origin.current_at.is_none() && origin.applied < self.changed_index()
    }

    fn update(&self, next: impl FnOnce(Silence) -> Silence) {
        self.silence.send_if_modified(|silence| {
            let before = silence.phase();
            *silence = next(*silence);
            match (before, silence.phase()) {
                (before, after) if before == after => return false,
                (_, Phase::Outage) => {
                    self.has_had_outage.store(true, Ordering::Relaxed);
                    tracing::warn!(
                        group = self.name,
                        "the group is unavailable; serving the last known data"
                    );
                }
                (Phase::Outage, _) => tracing::info!(group = self.name, "the group is available again"),
                _ => {}
            }
            true
        });
    }

    pub(crate) fn record_answer(&self) {
        *self.exceeded_limit.lock() = None;
        self.update(|_| Silence::default());
    }

    pub(crate) fn assume_outage(&self) {
        self.update(|_| Silence::OUTAGE);
    }

    pub(crate) async fn wait_until(&self, condition: impl Fn(Phase) -> bool) {
        // Cannot fail, because `self` owns the sender.
        self.silence.subscribe().wait_for(|silence| condition(silence.phase())).await.ok();
    }

    /// Probes the group, and measures its silence. Never returns.
    pub(crate) async fn monitor(&self, identity: &Identity) {
        let count = async {
            loop {
                sleep(TICK).await;
                self.update(Silence::after_tick);
            }
        };
        let probe = async {
            let mut seen = None;
            loop {
                if let Ok((revision, Origin { applied, .. })) = self.probe(identity).await
                    && (seen.replace(revision) != Some(revision) || applied < self.changed_index())
                {
                    self.set_changed_index(applied);
                }
                sleep(PROBE_INTERVAL).await;
            }
        };
        tokio::join!(count, probe, self.diagnose_silences(identity));
    }

    /// Finds out whether a limit causes a silence. A probe cannot tell before the outage begins, because the
    /// client retries a rate-limited query until its deadline. Never returns.
    async fn diagnose_silences(&self, identity: &Identity) {
        loop {
            self.wait_until(|phase| phase != Phase::Available).await;
            let client = identity.client().with_deadline(DIAGNOSIS_TIMEOUT);
            match Box::pin(client.query(&self.name, probe_query().to_string(), Consistency::Lease)).await {
                Ok(_) => self.record_answer(),
                Err(error) => {
                    *self.exceeded_limit.lock() = (error.code == Code::ResourceExhausted)
                        .then(|| format!("{}; {}", error.message, error.cure));
                }
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Reads the current revision.
    pub(crate) async fn probe(&self, identity: &Identity) -> Result<(u64, Origin), Refusal> {
        let (reply, origin) = self.read(identity, &probe_query(), Read::Current).await?;
        Ok((parse_reply::<Changes<IgnoredAny>>(&reply)?.revision, origin))
    }

    /// Checks a permission locally, for a request that does not reach the cluster with the caller's token.
    pub(crate) fn authorize(
        &self,
        identity: &Identity,
        namespace: &str,
        is_write: bool,
    ) -> Result<(), Refusal> {
        if identity.permits(is_write, self.name.split('/').next().unwrap_or_default(), namespace) {
            return Ok(());
        }
        let access = if is_write { "write" } else { "read" };
        Err(RefusalKind::Forbidden.with_message(format!(
            "the token belongs to another tenant, or has no {access} permission for the namespace {namespace}"
        )))
    }

    fn unavailable(&self, consequence: &str) -> Refusal {
        let name = &self.name;
        RefusalKind::Unavailable.with_message(match self.exceeded_limit() {
            Some(limit) => format!("{name} refuses requests, {consequence}: {limit}"),
            None => format!(
                "{name} has no quorum or is unreachable, {consequence}; retry when the cluster is available"
            ),
        })
    }

    /// Returns the refusal for data that neither a replica nor the cache can provide.
    pub(crate) fn unknown(&self) -> Refusal {
        self.unavailable("and this gateway has no copy of the requested data")
    }

    pub(crate) async fn read(
        &self,
        identity: &Identity,
        query: &impl Serialize,
        read: Read,
    ) -> Result<(Bytes, Origin), Refusal> {
        let request = serde_json::to_vec(query)
            .map_err(|error| RefusalKind::Internal.with_message(error.to_string()))?;
        let (client, current_at) = (identity.client(), (read == Read::Current).then(Instant::now));
        let queried = if let Read::Stale { is_optional } = read {
            if is_optional
                && self.stale_read_failed.lock().is_some_and(|at| at.elapsed() < OPTIONAL_READ_PAUSE)
            {
                return Err(self.unknown());
            }
            let _permit = is_optional
                .then(|| self.optional_reads.try_acquire())
                .transpose()
                .map_err(|_| self.unknown())?;
            let client =
                client.with_deadline(if is_optional { OPTIONAL_READ_TIMEOUT } else { STALE_READ_TIMEOUT });
            let result = Box::pin(client.query(&self.name, request, Consistency::Local)).await;
            *self.stale_read_failed.lock() = result.as_ref().is_err_and(is_outage).then(Instant::now);
            result?
        } else {
            let result = Box::pin(client.query(&self.name, request, Consistency::Lease)).await;
            // Any node can refuse a token or a rate, so a refusal shows neither an outage nor its end.
            if result.as_ref().err().is_none_or(|error| !is_outage(error) && self.phase() == Phase::Available)
            {
                self.record_answer();
            }
            result?
        };
        Ok((into_reply(queried.outcome)?, Origin { applied: queried.applied, current_at }))
    }

    /// Runs a query whose reply is not cached. Without a quorum, a replica answers unless it is behind.
    pub(crate) async fn query(&self, identity: &Identity, query: &impl Serialize) -> Result<Bytes, Refusal> {
        let stale = async {
            let (reply, origin) = self.read(identity, query, Read::Stale { is_optional: false }).await?;
            if self.is_behind(origin) { Err(self.unknown()) } else { Ok((reply, origin)) }
        };
        Ok(self.or_stale(self.read(identity, query, Read::Current), stale).await?.0)
    }

    /// Awaits `current`, and also `stale` once the group is silent. A failure of `stale` counts only in an
    /// outage, so that an election causes no refusal.
    pub(crate) async fn or_stale<T>(
        &self,
        current: impl Future<Output = Result<T, Refusal>>,
        stale: impl Future<Output = Result<T, Refusal>>,
    ) -> Result<T, Refusal> {
        if self.phase() == Phase::Outage {
            return stale.await;
        }
        let (mut current, mut stale) = (pin!(current), pin!(stale));
        let delayed = async {
            self.wait_until(|phase| phase != Phase::Available).await;
            stale.as_mut().await
        };
        let (result, is_current) = tokio::select! {
            biased;
            result = &mut current => (result, true),
            result = delayed => (result, false),
        };
        match result {
            Err(refusal) if !is_current => tokio::select! {
                result = current => result,
                () = self.wait_until(|phase| phase == Phase::Outage) => Err(refusal),
            },
            Err(refusal) if refusal.kind == RefusalKind::Unavailable => stale.await.or(Err(refusal)),
            result => result,
        }
    }

    /// Awaits `request` while the group is available. It is not started if the group is already silent.
    pub(crate) async fn while_available<T>(&self, request: impl Future<Output = T>) -> Option<T> {
        if self.phase() != Phase::Available {
            return None;
        }
        tokio::select! {
            biased;
            result = request => Some(result),
            () = self.wait_until(|phase| phase != Phase::Available) => None,
        }
    }

    /// Awaits a change that needs a quorum. It waits for an election, and is refused in an outage.
    pub(crate) async fn change<T>(
        &self,
        change: impl Future<Output = Result<T, Refusal>>,
    ) -> Result<T, Refusal> {
        self.wait_until(|phase| phase != Phase::Suspect).await;
        if self.phase() == Phase::Outage {
            return Err(self.unavailable("so nothing was changed"));
        }
        tokio::select! {
            biased;
            result = change => result.inspect(|_| self.record_answer()),
            () = self.wait_until(|phase| phase == Phase::Outage) => {
                Err(self.unavailable("and the change may still be applied"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use tokio::task::yield_now;

    fn suspect() -> Group {
        let group = Group::new("nacos/config".to_owned());
        while group.phase() != Phase::Suspect {
            group.update(Silence::after_tick);
        }
        group
    }

    #[tokio::test]
    async fn election_causes_no_refusal() {
        let group = suspect();
        assert_eq!(group.or_stale(pending(), ready(Ok("stale"))).await, Ok("stale"));
        let elected = async {
            yield_now().await;
            group.record_answer();
            Ok("current")
        };
        let results =
            tokio::join!(group.change(ready(Ok(()))), group.or_stale(elected, ready(Err(group.unknown()))));
        assert_eq!(results, (Ok(()), Ok("current")));
    }

    #[tokio::test]
    async fn outage_refuses_waiting_changes_and_says_whether_they_were_sent() {
        for (group, expected) in
            [(suspect(), "nothing was changed"), (Group::new(String::new()), "may still")]
        {
            let (changed, ()) = tokio::join!(group.change::<()>(pending()), async {
                yield_now().await;
                group.assume_outage();
            });
            assert!(changed.unwrap_err().message.contains(expected));
        }
    }
}
