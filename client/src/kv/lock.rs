//! Acquiring a distributed lock.

use super::{
    Error, LockGuard, Result,
    lease::{Grant, Lease},
    query, submit,
    words::{self, line, milliseconds},
};
use crate::{Consistency, GroupHandle};
use bytes::Bytes;
use std::{
    hash::{BuildHasher, RandomState},
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// The shortest wait that the plugin accepts.
const WAIT_MIN: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(250);
/// An owner consists of this many random hexadecimal digits, a colon and the context.
const OWNER_ID_DIGITS: usize = 32;

/// One contender for a lock in a group that runs the `lock` plugin.
///
/// The lock is reentrant for this value: while it holds the lock, acquiring returns another guard with the same token.
#[derive(Debug)]
pub struct Lock {
    group: GroupHandle,
    name: Bytes,
    lease: Duration,
    context: Vec<u8>,
    auto_renew: bool,
    held: Weak<Lease>,
}

/// The current holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holder {
    /// The holder's [context](Lock::with_context), or its owner name if it does not use a typed client.
    pub context: Bytes,
    /// The fencing token.
    pub token: u64,
    /// The end of the lease, in milliseconds since the Unix epoch.
    pub until_ms: u64,
}

impl Lock {
    /// Creates a contender, without contacting the cluster. The name has 1 to 256 bytes, and the lease lasts between
    /// 10 milliseconds and one day. A held lock is renewed after each third of its lease.
    #[must_use]
    pub fn new(group: &GroupHandle, name: impl AsRef<[u8]>, lease: Duration) -> Self {
        let name = Bytes::copy_from_slice(name.as_ref());
        Self {
            group: group.for_key(name.clone()),
            name,
            lease,
            context: Vec::new(),
            auto_renew: true,
            held: Weak::new(),
        }
    }

    /// Attaches up to 223 bytes, which other contenders see in [`Holder::context`].
    #[must_use]
    pub fn with_context(self, context: impl Into<Vec<u8>>) -> Self {
        Self { context: context.into(), ..self }
    }

    /// Disables renewal, so that the lock is lost when its first lease ends.
    #[must_use]
    pub fn without_renewal(self) -> Self {
        Self { auto_renew: false, ..self }
    }

    /// Acquires the lock, or returns `None` if another contender holds it, or if the group responds too slowly to
    /// confirm the lease before it ends.
    pub async fn try_acquire(&mut self) -> Result<Option<LockGuard>> {
        self.acquire(Duration::ZERO).await
    }

    /// Waits for the lock in order of arrival, for at most one day. Returns `None` after `wait`.
    ///
    /// If the call fails or is dropped, the group may still grant the lock, which then expires after one lease.
    pub async fn acquire(&mut self, wait: Duration) -> Result<Option<LockGuard>> {
        if let Some(guard) = self.held.upgrade().map(LockGuard).filter(LockGuard::is_held) {
            return Ok(Some(guard));
        }
        let (owner, started) = (self.new_owner(), Instant::now());
        let (mut is_queued, mut delay) = (false, WAIT_MIN);
        loop {
            let remaining = Some(wait.saturating_sub(started.elapsed())).filter(|time| *time >= WAIT_MIN);
            if is_queued && remaining.is_none() {
                // A rejection of `give-up` means that the wait has already ended, possibly with a grant. The
                // final request below detects such a grant.
                match submit(&self.group, line("give-up", &[&self.name, &owner])).await {
                    Ok(_) | Err(Error::Rejected(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            let sent_at = Instant::now();
            if let Some(grant) = self.request(&owner, remaining).await?
                && let Some(sent_at) = grant.confirm(sent_at, is_queued).await?
            {
                let lease = Lease::start(grant, sent_at, self.auto_renew);
                self.held = Arc::downgrade(&lease);
                return Ok(Some(LockGuard(lease)));
            }
            let Some(remaining) = remaining else { return Ok(None) };
            sleep(delay.min(remaining).min(self.lease / 3)).await;
            (is_queued, delay) = (true, POLL_INTERVAL_MAX.min(delay * 2));
        }
    }

    /// Returns the current holder, or `None` if the lock is free.
    pub async fn holder(&self) -> Result<Option<Holder>> {
        let reply = match query(&self.group, line("holder", &[&self.name]), Consistency::Linearizable).await {
            Err(Error::Rejected(message)) if message.ends_with(" is free") => return Ok(None),
            reply => reply?,
        };
        let [owner, token, until_ms] = words::parse_exact(&reply)?;
        let has_id = owner.get(OWNER_ID_DIGITS) == Some(&b':');
        let context = if has_id { owner.slice(OWNER_ID_DIGITS + 1..) } else { owner };
        Ok(Some(Holder { context, token: words::parse(&token)?, until_ms: words::parse(&until_ms)? }))
    }

    /// Generates a unique owner name. Each acquisition has its own, so that it cannot inherit an earlier
    /// lease that is about to end.
    fn new_owner(&self) -> Vec<u8> {
        let random = RandomState::new();
        let id = format!("{:016x}{:016x}:", random.hash_one(0), random.hash_one(1));
        [id.as_bytes(), &self.context].concat()
    }

    async fn request(&self, owner: &[u8], wait: Option<Duration>) -> Result<Option<Grant>> {
        let (lease, wait) = (milliseconds(self.lease), wait.map(milliseconds));
        let command =
            line("acquire", &[&[&self.name[..], owner, &lease], wait.as_deref().as_slice()].concat());
        let reply = match submit(&self.group, command).await {
            Err(Error::Rejected(message)) if wait.is_none() && message.contains(" is held by ") => {
                return Ok(None);
            }
            Ok(reply) if reply.starts_with(b"waiting ") => return Ok(None),
            reply => reply?,
        };
        let [_, token, _] = words::parse_exact(&reply)?;
        let token = words::parse(&token)?;
        Ok(Some(Grant { group: self.group.clone(), name: self.name.clone(), token, lease: self.lease }))
    }
}
