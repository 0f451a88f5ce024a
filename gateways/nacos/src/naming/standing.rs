//! Tracks whether this gateway holds a lease in the registry, and can therefore register instances.
//!
//! A gateway needs a lease before it can publish instances for its clients. A tenant at its storage quota
//! cannot add any data, including a lease. Reads need no lease.

use super::Naming;
use crate::refusal::{Kind, Refusal};

/// The number of consecutive failed keep-alives after which the gateway reports that it is not ready. The
/// lease lasts longer than that, and cached data is served meanwhile.
const FAILURES_MAX: u32 = 3;

/// The state of the gateway's lease in one registry.
#[derive(Debug, Default)]
pub(super) struct Standing {
    /// The gateway's name in the registry, or empty before the first lease. After losing a lease, the gateway
    /// acquires a new one under a different name.
    pub(super) name: String,
    /// The error that prevents the gateway from acquiring or renewing its lease.
    pub(super) refusal: Option<Refusal>,
    /// The number of consecutive failed keep-alives.
    failures: u32,
}

impl Standing {
    /// Returns the state of a lease that was just acquired under `name`.
    pub(super) fn begun(name: String) -> Self {
        Self { name, ..Self::default() }
    }

    /// Records a successful keep-alive. Returns whether this cleared an error, making the gateway ready
    /// again.
    pub(super) fn has_said(&mut self) -> bool {
        self.failures = 0;
        self.refusal.take().is_some()
    }

    /// Records a failed keep-alive. Returns whether `FAILURES_MAX` is reached, so that the gateway is no
    /// longer ready.
    pub(super) fn could_not_say(&mut self, refusal: Refusal) -> bool {
        self.failures = self.failures.saturating_add(1);
        let is_lasting = self.failures >= FAILURES_MAX;
        if is_lasting {
            self.refusal = Some(refusal);
        }
        is_lasting
    }

    fn no_room(&self) -> Option<&Refusal> {
        self.refusal.as_ref().filter(|refusal| refusal.kind == Kind::OverQuota)
    }
}

impl Naming {
    pub(crate) fn name(&self) -> String {
        self.standing.borrow().name.clone()
    }

    /// Returns the reason why this gateway cannot register instances, or `None` if it can.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        let standing = self.standing.borrow();
        let unanswered = || Kind::Unavailable.because("the cluster has not responded yet");
        standing.refusal.clone().or_else(|| standing.name.is_empty().then(unanswered))
    }

    /// Returns the quota error that prevents acquiring a lease, if any. In that case, the registry has no
    /// instances from this gateway's clients.
    pub(super) fn no_room(&self) -> Option<Refusal> {
        self.standing.borrow().no_room().cloned()
    }

    /// Waits until the gateway holds a lease under a name other than `name`.
    ///
    /// # Errors
    /// If the tenant's quota prevents a new lease.
    pub(super) async fn has_begun_anew(&self, name: &str) -> Result<(), Refusal> {
        self.is_forgotten.notify_one();
        let mut standing = self.standing.subscribe();
        // Cannot fail, because `self` owns the sender.
        standing.wait_for(|now| now.name != name || now.no_room().is_some()).await.ok();
        self.no_room().map_or(Ok(()), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_in_a_row_send_clients_elsewhere() {
        let mut standing = Standing::begun("a".to_owned());
        let refusal = || Kind::Internal.because("?");
        for _ in 0..2 {
            for _ in 1..FAILURES_MAX {
                assert!(!standing.could_not_say(refusal()));
                assert_eq!(standing.refusal, None);
            }
            assert!(!standing.has_said());
        }
        for _ in 0..FAILURES_MAX {
            standing.could_not_say(refusal());
        }
        assert_eq!(standing.refusal, Some(refusal()));
        assert!(standing.has_said() && standing.refusal.is_none());
    }
}
