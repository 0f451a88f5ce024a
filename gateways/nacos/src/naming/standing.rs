//! Whether the registry takes instances from this gateway.
//!
//! It has to know a gateway before that publishes anything for its clients. Where the tenant has stored all that it
//! may, nothing is added, and so no gateway either. Whoever reads needs none of that.

use super::Naming;
use crate::refusal::{Kind, Refusal};

/// Signs of life that fail in a row before clients are sent to other gateways. The registry keeps this one for longer,
/// and what it knows is served meanwhile.
const FAILURES_MAX: u32 = 3;

/// What the registry makes of the gateway.
#[derive(Debug, Default)]
pub(super) struct Standing {
    /// What the gateway calls itself; empty until it has begun. It begins anew under another name when the registry has
    /// given it up.
    pub(super) name: String,
    /// Why it cannot begin, begin anew, or say that it is there.
    pub(super) refusal: Option<Refusal>,
    /// How often in a row it could not say that it is there.
    failures: u32,
}

impl Standing {
    /// The standing of a gateway that has begun under this name.
    pub(super) fn begun(name: String) -> Self {
        Self { name, ..Self::default() }
    }

    /// The registry was told that the gateway is there. Returns whether clients may come again.
    pub(super) fn has_said(&mut self) -> bool {
        self.failures = 0;
        self.refusal.take().is_some()
    }

    /// The registry could not be told that the gateway is there. Returns whether clients are
    /// sent to other gateways.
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

    /// Why the registry takes no instances from this gateway; none: it does.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        let standing = self.standing.borrow();
        let unanswered = || Kind::Unavailable.because("the cluster has not responded yet");
        standing.refusal.clone().or_else(|| standing.name.is_empty().then(unanswered))
    }

    /// Why the registry has no room for this gateway, if that is so. Then it has nothing of its clients.
    pub(super) fn no_room(&self) -> Option<Refusal> {
        self.standing.borrow().no_room().cloned()
    }

    /// Waits until the gateway has another name than this one.
    ///
    /// # Errors
    /// When the registry has no room for it.
    pub(super) async fn has_begun_anew(&self, name: &str) -> Result<(), Refusal> {
        self.is_forgotten.notify_one();
        let mut standing = self.standing.subscribe();
        // The sender is there as long as this is.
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
